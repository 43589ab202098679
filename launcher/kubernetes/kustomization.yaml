# Runs Concerto as a Kubernetes Indexed Job. Set your image below and edit settings.yaml. Then run:
#
#   concerto-launch --new-join-token | kubectl create secret generic concerto-join --from-file=token=/dev/stdin
#   kubectl apply -k launcher/kubernetes
#
# See docs/clusters.md for how to read the logs and for what has been tested.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
images:
  - name: concerto
    newName: localhost/concerto
    newTag: latest
resources:
  - train.yaml
patches:
  - path: policy.yaml
  - path: settings.yaml
replacements:
  # Copy the number of pods from spec.completions, so that you set it only once.
  - source: {kind: Job, fieldPath: spec.completions}
    targets:
      - select: {kind: Job}
        fieldPaths:
          - spec.parallelism
          - spec.template.spec.containers.[name=launcher].env.[name=CONCERTO_NNODES].value
  # Copy the Job name, so that a namePrefix or nameSuffix in this file applies everywhere.
  - source: {kind: Job, fieldPath: metadata.name}
    targets:
      - select: {kind: Service}
        fieldPaths:
          - spec.selector.job-name
      - select: {kind: Job}
        fieldPaths:
          - spec.template.spec.subdomain
          - spec.template.spec.containers.[name=launcher].env.[name=CONCERTO_JOB].value
      # Build NAME-0.NAME:PORT in two steps: set the host to NAME, then prepend "NAME-0.".
      - select: {kind: Job}
        fieldPaths:
          - spec.template.spec.containers.[name=launcher].env.[name=CONCERTO_RENDEZVOUS].value
        options: {delimiter: ":", index: 0}
      - select: {kind: Job}
        fieldPaths:
          - spec.template.spec.containers.[name=launcher].env.[name=CONCERTO_RENDEZVOUS].value
        options: {delimiter: "-0.", index: -1}
