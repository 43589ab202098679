# Runs a follower, which keeps a model fresh, and a server on one machine. Build the image with build-image, and run
# this in the directory that has orders.csv and catalog.csv, which all users must be able to read:
#
#   podman run --rm -v concerto-data:/data -v .:/in:ro concerto cp /in/orders.csv /in/catalog.csv /data
#   podman kube play launcher/container/shop.yaml
#
# The server answers at localhost:8080 once the first model is trained. To serve other machines, add TLS and tokens as
# launcher/kubernetes/serve/deployment.yaml does. The image's local time, as in --retrain 03:00, is UTC. See
# docs/nightly.md.
apiVersion: v1
kind: Pod
metadata:
  name: concerto-shop
spec:
  # Without TLS and tokens, both processes listen only on loopback, so they use that of the machine.
  hostNetwork: true
  restartPolicy: Always
  containers:
    - name: follower
      image: localhost/concerto:latest
      imagePullPolicy: Never
      # The time of --retrain is in UTC. Back up shop.model.follow/events, where --keep-events moves events.
      command: ["concerto", "train", "orders.csv", "--item-features", "catalog.csv", "--auto",
                "--event-store", "events.db", "--out", "shop.model", "--follow", "1m", "--retrain", "03:00",
                "--keep-versions", "5", "--keep-visitors", "30d", "--keep-events", "90d", "--metrics-listen", "9400"]
      securityContext: &restricted
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      volumeMounts:
        - {name: data, mountPath: /data}
    - name: server
      image: localhost/concerto:latest
      imagePullPolicy: Never
      command:
        - sh
        - -c
        - |
          until [ -e shop.model ]; do sleep 1; done
          exec concerto serve shop.model --event-store events.db --catalog catalog.csv
      securityContext: *restricted
      volumeMounts:
        - {name: data, mountPath: /data}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: concerto-data}
