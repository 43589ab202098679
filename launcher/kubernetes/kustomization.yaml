# A Concerto run as an Indexed Job. Name your image below, and change settings.yaml. Then:
#
#   concerto-launch --new-join-token | kubectl create secret generic concerto-join --from-file=token=/dev/stdin
#   kubectl apply -k launcher/kubernetes
#
# docs/clusters.md says how logs are read, and what has been run.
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
  # The number of pods is said once.
  - source: {kind: Job, fieldPath: spec.completions}
    targets:
      - select: {kind: Job}
        fieldPaths:
          - spec.parallelism
          - spec.template.spec.containers.[name=launcher].env.[name=CONCERTO_NNODES].value
  # All names follow a namePrefix or nameSuffix in this file.
  - source: {kind: Job, fieldPath: metadata.name}
    targets:
      - select: {kind: Service}
        fieldPaths:
          - spec.selector.job-name
      - select: {kind: Job}
        fieldPaths:
          - spec.template.spec.subdomain
          - spec.template.spec.containers.[name=launcher].env.[name=CONCERTO_JOB].value
      # First NAME:PORT, then NAME-0. before it.
      - select: {kind: Job}
        fieldPaths:
          - spec.template.spec.containers.[name=launcher].env.[name=CONCERTO_RENDEZVOUS].value
        options: {delimiter: ":", index: 0}
      - select: {kind: Job}
        fieldPaths:
          - spec.template.spec.containers.[name=launcher].env.[name=CONCERTO_RENDEZVOUS].value
        options: {delimiter: "-0.", index: -1}
