# Each rule must fire for the instance "bad", and not for the instance "good".
rule_files: [alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'concerto_ready{instance="bad"}', values: 1x40}
      - {series: 'concerto_ready{instance="down"}', values: 0x40}
      - {series: 'concerto_job_epoch_age_seconds{instance="bad"}', values: 0+60x40}
      - {series: 'concerto_job_epoch_age_seconds{instance="good"}', values: 0+60x40}
      - {series: 'concerto_job_epoch_duration_seconds{instance="bad"}', values: 30x40}
      - {series: 'concerto_job_epoch_duration_seconds{instance="good"}', values: 900x40}
      - {series: 'concerto_job_info{instance="bad",stage="training"}', values: 1x40}
      - {series: 'concerto_job_info{instance="good",stage="training"}', values: 1x40}
      - {series: 'concerto_worker_slowdown{instance="bad",rank="2",host="node2"}', values: 3x40}
      - {series: 'concerto_worker_slowdown{instance="good",rank="2",host="node2"}', values: 3x5 1.1x35}
      - {series: 'concerto_job_changes_total{instance="bad",change="lost"}', values: 0x10 1 2 3x28}
      - {series: 'concerto_job_changes_total{instance="good",change="lost"}', values: 0x10 1x30}
      - {series: 'concerto_job_checkpoint_age_seconds{instance="bad"}', values: 3000+60x40}
      - {series: 'concerto_job_checkpoint_age_seconds{instance="good"}', values: 600x40}
      - {series: 'concerto_job_consistency_index{instance="bad"}', values: 0.8x40}
      - {series: 'concerto_job_consistency_index{instance="good"}', values: 0.5x5 0.99x35}
      - {series: 'concerto_ready{instance="good"}', values: 0x3 1x37}
      - {series: 'concerto_source_up{instance="bad"}', values: 0x40}
      - {series: 'concerto_source_up{instance="good"}', values: 1x40}
      - {series: 'concerto_requests_total{instance="bad",path="/recommend",code="200"}', values: 0+90x40}
      - {series: 'concerto_requests_total{instance="good",path="/recommend",code="200"}', values: 0+1000x40}
      - {series: 'concerto_requests_total{instance="bad",path="/recommend",code="500"}', values: 0+10x40}
      - {series: 'concerto_requests_total{instance="good",path="/recommend",code="500"}', values: 0+1x40}
      - {series: 'concerto_requests_total{instance="good",path="/readyz",code="503"}', values: 0+30x40}
      - {series: 'concerto_model_age_seconds{instance="bad"}', values: 200000x40}
      - {series: 'concerto_model_age_seconds{instance="good"}', values: 90000x40}
      - {series: 'concerto_fallbacks_total{instance="bad"}', values: 0+80x40}
      - {series: 'concerto_fallbacks_total{instance="good"}', values: 0+10x40}
      - {series: 'concerto_recommendations_total{instance="bad"}', values: 0+90x40}
      - {series: 'concerto_recommendations_total{instance="good"}', values: 0+1000x40}
      - {series: 'concerto_token_expiry_timestamp_seconds{instance="bad",name="shop",role="reader"}', values: 86400x40}
      - {series: 'concerto_token_expiry_timestamp_seconds{instance="good",name="shop",role="reader"}', values: 8640000x40}
      - {series: 'concerto_certificate_expiry_timestamp_seconds{instance="bad"}', values: 86400x40}
      - {series: 'concerto_certificate_expiry_timestamp_seconds{instance="good"}', values: 8640000x40}
    alert_rule_test:
      - alertname: ConcertoTrainingStalled
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations: {summary: "No epoch has ended for 30m 0s."}
      - alertname: ConcertoWorkerSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, rank: "2", host: node2}
            exp_annotations: {summary: "Rank 2 on node2 takes 3 times as long as the others."}
      - alertname: ConcertoWorkersLost
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, change: lost}
            exp_annotations: {summary: "The job has lost three or more workers in 30 minutes."}
      - alertname: ConcertoCheckpointOld
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations: {summary: "The last checkpoint is more than an hour old."}
      - alertname: ConcertoReplicasDiverge
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations: {summary: "The consistency index is 0.8. Consider a stronger consistency level."}
      - alertname: ConcertoServerNotReady
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: down, severity: critical}
            exp_annotations: {summary: "The server cannot answer requests. /readyz gives the reason."}
      - alertname: ConcertoServerStale
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations: {summary: "The server cannot load the latest model or exclusions. See its log."}
      - alertname: ConcertoServerErrors
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations: {summary: "More than 1 % of the requests fail."}
      - alertname: ConcertoModelOld
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations: {summary: "The served model was trained more than two days ago."}
      - alertname: ConcertoManyFallbacks
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations: {summary: "Most lists consist of popular items, because the model does not know the users."}
      - alertname: ConcertoTokenExpires
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, name: shop, role: reader}
            exp_annotations: {summary: "The token shop expires within 14 days. Replace and revoke it."}
      - alertname: ConcertoCertificateExpires
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations: {summary: "The TLS certificate expires within 14 days."}
  - name: The first epoch never ends
    interval: 1m
    input_series:
      - {series: 'concerto_job_epoch_age_seconds{instance="bad"}', values: 0+60x90}
      - {series: 'concerto_job_info{instance="bad",stage="training"}', values: 1x90}
    alert_rule_test:
      - {alertname: ConcertoTrainingStalled, eval_time: 50m, exp_alerts: []}
      - alertname: ConcertoTrainingStalled
        eval_time: 70m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations: {summary: "No epoch has ended for 1h 10m 0s."}
  - name: The event store
    interval: 1m
    input_series:
      - {series: 'concerto_event_store_up{instance="bad"}', values: 1x20 0x100}
      - {series: 'concerto_event_store_up{instance="good"}', values: 1x28 0 0 1x90}
      - {series: 'concerto_event_store_losses_total{instance="bad"}', values: 0x20 1x100}
      # This server saw a loss long ago, and is restarted.
      - {series: 'concerto_event_store_losses_total{instance="good"}', values: 1x20 0x100}
      - {series: 'concerto_events_skipped{instance="bad"}', values: 0x20 7x100}
      - {series: 'concerto_events_skipped{instance="good"}', values: 7x20 0x100}
    alert_rule_test:
      - alertname: ConcertoEventStoreDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations: {summary: "The server cannot read or write the event store. See its log."}
      - alertname: ConcertoEventStoreLostCommits
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations:
              summary: "The database has lost commits within the last hour, as after a failover or a restore."
      - {alertname: ConcertoEventStoreLostCommits, eval_time: 90m, exp_alerts: []}
      - alertname: ConcertoEventsSkipped
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations: {summary: "Updates could not use 7 events. Their log gives the reason."}
  - name: A follower
    interval: 1m
    input_series:
      - {series: 'concerto_follow_step_up{instance="bad",step="update"}', values: 1x10 0x30}
      - {series: 'concerto_follow_step_up{instance="good",step="update"}', values: 1x25 0x5 1x10}
      - {series: 'concerto_follow_step_up{instance="bad",step="test"}', values: 0x40}
      - {series: 'concerto_follow_step_up{instance="good",step="test"}', values: 0x3 1x37}
      - {series: 'concerto_follow_step_running_seconds{instance="bad",step="add"}', values: 0+60x400}
      - {series: 'concerto_follow_step_running_seconds{instance="good",step="add"}', values: 20x400}
      - {series: 'concerto_follow_step_running_seconds{instance="bad",step="train"}', values: 0+60x400}
      - {series: 'concerto_follow_step_running_seconds{instance="good",step="train"}', values: 0+60x200 0x200}
    alert_rule_test:
      - alertname: ConcertoFollowStepFails
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical, step: update}
            exp_annotations: {summary: "The follower's step update has not recovered from a failure. See its log."}
      - alertname: ConcertoCandidateRejected
        eval_time: 30m
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, step: test}
            exp_annotations:
              summary: >-
                The model is not retrained, because the candidate was rejected or could not be trained. See the
                follower's log and MODEL.follow/candidate.json.
      - alertname: ConcertoFollowStepHangs
        eval_time: 40m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical, step: add}
            exp_annotations: {summary: "The follower's step add has been running for 40m 0s."}
      - alertname: ConcertoFollowStepHangs
        eval_time: 370m
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical, step: add}
            exp_annotations: {summary: "The follower's step add has been running for 6h 10m 0s."}
          - exp_labels: {instance: bad, severity: critical, step: train}
            exp_annotations: {summary: "The follower's step train has been running for 6h 10m 0s."}
