# Runs Concerto on Kubernetes: an Indexed Job with one launcher per pod, and a headless Service that gives pod 0 a DNS
# name before the pod is ready. kustomization.yaml builds on this file and adds retries and a Secret for the join token.
#
# You can also apply this file directly. The join file then needs a ReadWriteMany volume that preserves file modes and
# owners, and the job fails if any pod fails. Edit the image, the command, the resources and the volume claim, and set
# completions, parallelism and CONCERTO_NNODES to the number of pods.
#
#   kubectl apply -f launcher/kubernetes/train.yaml
#
# The launcher reads its node rank from JOB_COMPLETION_INDEX, which Kubernetes sets, and its other settings from the
# variables below. See docs/clusters.md for how to read the logs and for what has been tested.
apiVersion: v1
kind: Service
metadata:
  name: concerto-train
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    job-name: concerto-train
  ports:
    - name: rendezvous
      port: 29500
---
apiVersion: batch/v1
kind: Job
metadata:
  name: concerto-train
spec:
  completionMode: Indexed
  completions: 2
  parallelism: 2
  backoffLimit: 0
  template:
    spec:
      subdomain: concerto-train
      restartPolicy: Never
      # Time allowed for saving the last complete epoch after SIGTERM. Must be longer than --grace.
      terminationGracePeriodSeconds: 120
      automountServiceAccountToken: false
      # Otherwise a Service named concerto-* would set CONCERTO_* variables, which can clash with Concerto's own.
      enableServiceLinks: false
      securityContext:
        # Lets the image's user write to the volume, if the volume driver supports fsGroup.
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: launcher
          image: concerto:latest
          workingDir: /data
          terminationMessagePolicy: FallbackToLogsOnError
          command: ["concerto-launch", "--nproc-per-node", "8", "--grace", "60", "--leave-on-sigterm",
                    "--", "concerto", "train", "/data/run.toml", "--auto-resume"]
          env:
            - name: CONCERTO_JOB
              value: concerto-train
            - name: CONCERTO_NNODES
              value: "2"
            - name: CONCERTO_RENDEZVOUS
              value: concerto-train-0.concerto-train:29500
            # Pod 0 creates this file with mode 600 and the other pods read it, so all pods must share the volume.
            - name: CONCERTO_JOIN_FILE
              value: /data/.concerto-train-join
          ports:
            - containerPort: 29500
          resources:
            limits:
              nvidia.com/gpu: 8
          volumeMounts:
            - name: data
              mountPath: /data
            - name: shm
              mountPath: /dev/shm
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: concerto-data
        # NCCL needs more than the default 64 MiB of shared memory. Usage counts towards the container's memory limit.
        - name: shm
          emptyDir:
            medium: Memory
