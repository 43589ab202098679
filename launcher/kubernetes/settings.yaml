# Patch for train.yaml with the settings that you change for each run.
apiVersion: batch/v1
kind: Job
metadata:
  name: concerto-train
spec:
  completions: 2
  # Counts failed pods: one for each lost pod that the run recovers from, and all pods for each retry of the run.
  backoffLimit: 4
  template:
    spec:
      containers:
        - name: launcher
          # Nodes cache images by tag, so give every new image a new tag.
          imagePullPolicy: IfNotPresent
          # --leave-on-sigterm lets the other pods continue when a node is drained. If they cannot, the Job retries,
          # and --auto-resume continues from the last checkpoint. Set output.checkpoints in run.toml for that.
          # With --min-ranks, the other pods do not restart a lost pod's workers while waiting for its replacement.
          command: ["concerto-launch", "--nproc-per-node", "2", "--grace", "60", "--leave-on-sigterm",
                    "--", "concerto", "train", "run.toml", "--auto-resume"]
          # Keep requests equal to limits: the slowest worker sets the pace, and running out of memory ends the run.
          resources:
            requests:
              cpu: "2"
              memory: 4Gi
            limits:
              cpu: "2"
              memory: 4Gi
              # With the concerto-cuda image, set this to the value of --nproc-per-node. With several pods, run.toml
              # must also choose between NCCL and encryption (see "Several GPUs" in docs/gpu.md).
              nvidia.com/gpu: null
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: concerto-data
