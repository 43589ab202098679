# A Concerto run on Kubernetes: an Indexed Job, one pod a node with a launcher in it, and a headless Service that gives
# pod 0 a name before it is ready. It is the base of kustomization.yaml, which adds the token as a Secret, and retries.
#
# By itself it needs a volume (ReadWriteMany) that keeps modes and owners, for the join file, and where a pod fails the
# job fails. Change: image, command, completions = parallelism = CONCERTO_NNODES, resources, the claim of the volume.
#
#   kubectl apply -f launcher/kubernetes/train.yaml
#
# Kubernetes sets JOB_COMPLETION_INDEX; the launcher takes its node rank from it, and the rest from the variables below.
# docs/clusters.md says how logs are read, and what has been run.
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
      # After SIGTERM the last complete epoch must be written within this time. Longer than --grace.
      terminationGracePeriodSeconds: 120
      automountServiceAccountToken: false
      # A Service named concerto-... would set variables that begin as Concerto's own do.
      enableServiceLinks: false
      securityContext:
        # Lets the image's user write to the volume, where its driver follows this.
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: launcher
          image: concerto:latest
          workingDir: /data
          terminationMessagePolicy: FallbackToLogsOnError
          command: ["concerto-launch", "--nproc-per-node", "8", "--grace", "60", "--", "concerto", "train", "/data/run.toml"]
          env:
            - name: CONCERTO_JOB
              value: concerto-train
            - name: CONCERTO_NNODES
              value: "2"
            - name: CONCERTO_RENDEZVOUS
              value: concerto-train-0.concerto-train:29500
            # Written by pod 0 for its user alone, read by the others: the volume must be one that all pods share.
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
        # NCCL needs more than a container's 64 MiB. What is used of it counts as the container's memory.
        - name: shm
          emptyDir:
            medium: Memory
