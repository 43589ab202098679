# Alert rules for Prometheus. Add this file to rule_files, and adjust the thresholds to your schedule.
# docs/monitoring.md describes the metrics. To test changes, run: promtool test rules alerts_test.yaml
groups:
  - name: concerto-training
    rules:
      # The duration of an epoch is not known during the first one, which may take an hour.
      - alert: ConcertoTrainingStalled
        expr: >-
          concerto_job_epoch_age_seconds > 600
          and (concerto_job_epoch_age_seconds > 5 * concerto_job_epoch_duration_seconds
            or (concerto_job_epoch_age_seconds > 3600 unless concerto_job_epoch_duration_seconds))
          and on (job, instance) concerto_job_info{stage="training"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No epoch has ended for {{ $value | humanizeDuration }}."
      - alert: ConcertoWorkerSlow
        expr: concerto_worker_slowdown > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Rank {{ $labels.rank }} on {{ $labels.host }} takes {{ $value | humanize }} times as long as the others.
      - alert: ConcertoWorkersLost
        expr: increase(concerto_job_changes_total{change="lost"}[30m]) > 2.5
        labels: {severity: warning}
        annotations:
          summary: "The job has lost three or more workers in 30 minutes."
      - alert: ConcertoCheckpointOld
        expr: concerto_job_checkpoint_age_seconds > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last checkpoint is more than an hour old."
      - alert: ConcertoReplicasDiverge
        expr: concerto_job_consistency_index < 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The consistency index is {{ $value | printf `%.2g` }}. Consider a stronger consistency level."
  - name: concerto-serving
    rules:
      - alert: ConcertoServerNotReady
        expr: concerto_ready == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The server cannot answer requests. /readyz gives the reason."
      - alert: ConcertoServerStale
        expr: concerto_source_up == 0 and concerto_ready == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The server cannot load the latest model or exclusions. See its log."
      - alert: ConcertoServerErrors
        expr: >-
          sum without (path, code) (rate(concerto_requests_total{code=~"5..", path!~"/health|/readyz"}[5m]))
          / sum without (path, code) (rate(concerto_requests_total{path!~"/health|/readyz|/livez|/metrics"}[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "More than 1 % of the requests fail."
      - alert: ConcertoModelOld
        expr: concerto_model_age_seconds > 2 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The served model was trained more than two days ago."
      - alert: ConcertoManyFallbacks
        expr: rate(concerto_fallbacks_total[15m]) / rate(concerto_recommendations_total[15m]) > 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Most lists consist of popular items, because the model does not know the users."
  - name: concerto-events
    rules:
      - alert: ConcertoEventStoreDown
        expr: concerto_event_store_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The server cannot read or write the event store. See its log."
      - alert: ConcertoEventStoreLostCommits
        expr: increase(concerto_event_store_losses_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The database has lost commits within the last hour, as after a failover or a restore."
      - alert: ConcertoEventsSkipped
        expr: concerto_events_skipped > 0
        labels: {severity: warning}
        annotations:
          summary: "Updates could not use {{ $value }} events. Their log gives the reason."
  - name: concerto-following
    rules:
      - alert: ConcertoFollowStepFails
        expr: concerto_follow_step_up{step!="test"} == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "The follower's step {{ $labels.step }} has not recovered from a failure. See its log."
      - alert: ConcertoCandidateRejected
        expr: concerto_follow_step_up{step="test"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            The model is not retrained, because the candidate was rejected or could not be trained. See the follower's
            log and MODEL.follow/candidate.json.
      - alert: ConcertoFollowStepHangs
        expr: >-
          concerto_follow_step_running_seconds{step=~"test|train"} > 6 * 3600
          or concerto_follow_step_running_seconds{step!~"test|train"} > 1800
        labels: {severity: critical}
        annotations:
          summary: "The follower's step {{ $labels.step }} has been running for {{ $value | humanizeDuration }}."
  - name: concerto-credentials
    rules:
      - alert: ConcertoTokenExpires
        expr: concerto_token_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The token {{ $labels.name }} expires within 14 days. Replace and revoke it."
      - alert: ConcertoCertificateExpires
        expr: concerto_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The TLS certificate expires within 14 days."
