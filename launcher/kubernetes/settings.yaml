# What differs from run to run: a patch of train.yaml.
apiVersion: batch/v1
kind: Job
metadata:
  name: concerto-train
spec:
  completions: 2
  # Failed pods are counted, and all pods fail together: completions times the retries that you want.
  backoffLimit: 4
  template:
    spec:
      containers:
        - name: launcher
          # A node keeps the image that it has of a tag: give every new image a new one.
          imagePullPolicy: IfNotPresent
          # Without --fail-on-sigterm an eviction may complete the Job, with a model of fewer epochs.
          command: ["concerto-launch", "--nproc-per-node", "2", "--grace", "60", "--fail-on-sigterm",
                    "--", "concerto", "train", "run.toml"]
          # Requests equal limits: the slowest rank sets the pace, and the loss of one pod ends the run.
          resources:
            requests:
              cpu: "2"
              memory: 4Gi
            limits:
              cpu: "2"
              memory: 4Gi
              # With the image concerto-cuda: as many as --nproc-per-node.
              nvidia.com/gpu: null
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: concerto-data
