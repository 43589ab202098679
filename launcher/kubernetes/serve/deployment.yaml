# Serves a model from the volume that follow.yaml or the training Job writes to, and records events in PostgreSQL. Set
# the image, the model's path and the address of the event store, which must be the same as in follow.yaml. Then run:
#
#   concerto token new tokens shop --role writer --out shop.token
#   kubectl create secret generic concerto-event-store --from-file=password
#   kubectl create secret generic concerto-serve-tokens --from-file=tokens
#   kubectl create secret tls concerto-serve-tls --cert=cert.pem --key=key.pem
#   kubectl apply -f launcher/kubernetes/serve/deployment.yaml
#
# The file `password` must not end with a newline. For servers that only read, remove --event-store and PGPASSWORD.
# The servers pick up a new model, new tokens and a new certificate without a restart. See docs/serving.md.
apiVersion: v1
kind: Service
metadata:
  name: concerto-serve
spec:
  selector:
    app: concerto-serve
  ports:
    - name: https
      port: 443
      targetPort: https
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: concerto-serve
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: concerto-serve
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: concerto-serve
spec:
  replicas: 2
  strategy:
    rollingUpdate:
      maxUnavailable: 0
  selector:
    matchLabels:
      app: concerto-serve
  template:
    metadata:
      labels:
        app: concerto-serve
    spec:
      # Longer than --drain-delay plus three times --time-limit, which is 10 seconds by default.
      terminationGracePeriodSeconds: 45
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
        - name: server
          image: localhost/concerto:latest
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          # --drain-delay keeps the server answering until the Service has stopped sending requests to it.
          command: ["concerto", "serve", "/data/my.model", "--listen", "0.0.0.0:8443",
                    "--event-store", "postgresql://concerto@postgres:5432/concerto",
                    "--certificate", "/run/tls/tls.crt", "--private-key", "/run/tls/tls.key",
                    "--tokens", "/run/tokens/tokens", "--drain-delay", "5s", "--log-format", "json"]
          env:
            - name: PGPASSWORD
              valueFrom:
                secretKeyRef: {name: concerto-event-store, key: password}
          ports:
            - name: https
              containerPort: 8443
          # /livez answers while the model loads, so a large model needs no startup probe.
          livenessProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
          # While a new model is loaded, the server needs memory for two.
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /data, readOnly: true}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: tokens, mountPath: /run/tokens, readOnly: true}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: concerto-data, readOnly: true}
        - name: tls
          secret: {secretName: concerto-serve-tls, defaultMode: 288}  # 0440
        - name: tokens
          secret: {secretName: concerto-serve-tokens, defaultMode: 288}
