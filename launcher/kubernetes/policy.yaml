# What holds for every run: when it is tried again, its token, and its rights. A patch of train.yaml.
apiVersion: batch/v1
kind: Job
metadata:
  name: concerto-train
spec:
  # A pod that is lost is replaced and joins the run again. When the run fails, as with the loss of pod 0, all pods do,
  # and it begins anew. The first rule that matches decides. What
  # matches none counts towards backoffLimit: 1 (a peer or a disk is lost), 4, 130 and 143 (SIGTERM), 137 (killed).
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
            status: "True"
      # These would come again: wrong input or too little memory, a model that is not good enough, the time limit.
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
            # Not on the shared volume: file shares such as Azure Files or EFS do not keep a file's mode and owner.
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
            optional: false  # the default, but podman 4.3 needs it said
            defaultMode: 288  # 0440: for fsGroup
        - name: tmp
          emptyDir: {}
