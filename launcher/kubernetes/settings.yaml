# What differs from run to run: a patch of train.yaml.
apiVersion: batch/v1
kind: Job
metadata:
  name: concerto-train
spec:
  completions: 2
  # Failed pods are counted, one for a loss that the run survives, and all of them for each retry.
  backoffLimit: 4
  template:
    spec:
      containers:
        - name: launcher
          # A node keeps the image that it has of a tag: give every new image a new one.
          imagePullPolicy: IfNotPresent
          # Without --fail-on-sigterm an eviction may complete the Job, with a model of fewer epochs.
          # With "--min-ranks", the others do not take on the ranks of a lost pod until its replacement comes.
          command: ["concerto-launch", "--nproc-per-node", "2", "--grace", "60", "--fail-on-sigterm",
                    "--", "concerto", "train", "run.toml"]
          # Requests equal limits: the slowest rank sets the pace, and a rank that runs out of memory ends the run.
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
