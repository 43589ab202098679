# Patch for train.yaml with the settings that all runs share: retry policy, join token and security context.
apiVersion: batch/v1
kind: Job
metadata:
  name: concerto-train
spec:
  # A lost or drained pod is replaced and rejoins the run. If the run fails, for example because pod 0 is lost, all
  # pods fail and the run resumes. The first matching rule applies. Other exit statuses count towards backoffLimit:
  # 1 (lost peer or disk), 4, 130 and 143 (stopped by a signal such as SIGTERM), and 137 (killed).
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
            status: "True"
      # A retry would fail again: invalid input or too little memory (2), failed quality check (3), time limit (124).
      - action: FailJob
        onExitCodes:
          containerName: launcher
          operator: In
          values: [2, 3, 124]
  podReplacementPolicy: Failed
  template:
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: launcher
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          env:
            # Not on the shared volume, because file shares such as Azure Files or EFS do not preserve modes and owners.
            - name: CONCERTO_JOIN_FILE
              value: /run/concerto-join/token
          volumeMounts:
            - name: join
              mountPath: /run/concerto-join
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: join
          secret:
            secretName: concerto-join
            optional: false  # the default, but podman 4.3 requires an explicit value
            defaultMode: 288  # 0440, so that fsGroup can read the token
        - name: tmp
          emptyDir: {}
