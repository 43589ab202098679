# Keeps the model that deployment.yaml serves fresh: it learns the servers' events, adds the catalog's new items, and
# retrains every night. Put orders.csv and catalog.csv on the volume, and set the image and the address of the event
# store. Create the Secret concerto-event-store as deployment.yaml shows, and run:
#
#   concerto token new follow-tokens prometheus --role monitor --out prometheus.token
#   kubectl create secret generic concerto-follow-tokens --from-file=tokens=follow-tokens
#   kubectl create secret tls concerto-follow-tls --cert=cert.pem --key=key.pem
#   kubectl apply -f launcher/kubernetes/serve/follow.yaml
#
# The servers read the volume while the follower writes to it, so it must be ReadWriteMany. See docs/nightly.md.
apiVersion: v1
kind: Service
metadata:
  name: concerto-follow
spec:
  selector:
    app: concerto-follow
  ports:
    - name: metrics
      port: 9400
      targetPort: metrics
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: concerto-follow
spec:
  # A second follower would wait for a lock on the volume, but not every file system has locks.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: concerto-follow
  template:
    metadata:
      labels:
        app: concerto-follow
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: follower
          image: localhost/concerto:latest
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          # The time of --retrain is in UTC. Back up /data/my.model.follow/events, where --keep-events moves events.
          command: ["concerto", "train", "/data/orders.csv", "--item-features", "/data/catalog.csv", "--auto",
                    "--event-store", "postgresql://concerto@postgres:5432/concerto", "--out", "/data/my.model",
                    "--follow", "1m", "--retrain", "03:00",
                    "--keep-versions", "5", "--keep-visitors", "30d", "--keep-events", "90d",
                    "--metrics-listen", "0.0.0.0:9400", "--metrics-tokens", "/run/tokens/tokens",
                    "--metrics-certificate", "/run/tls/tls.crt", "--metrics-private-key", "/run/tls/tls.key",
                    "--log-format", "json"]
          env:
            - name: PGPASSWORD
              valueFrom:
                secretKeyRef: {name: concerto-event-store, key: password}
          # There are no probes, because the follower retries a failed step by itself, and only a person can tell a long
          # training run from one that hangs. launcher/prometheus/alerts.yaml reports both.
          ports:
            - name: metrics
              containerPort: 9400
          # Updates go on during a training run, so the follower needs memory for both.
          resources:
            requests: {cpu: "2", memory: 4Gi}
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: tokens, mountPath: /run/tokens, readOnly: true}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: concerto-data}
        - name: tmp
          emptyDir: {}
        - name: tls
          secret: {secretName: concerto-follow-tls, defaultMode: 288}  # 0440
        - name: tokens
          secret: {secretName: concerto-follow-tokens, defaultMode: 288}
