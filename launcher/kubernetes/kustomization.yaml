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
# The number of pods is said once.
replacements:
  - source: {kind: Job, fieldPath: spec.completions}
    targets:
      - select: {kind: Job}
        fieldPaths:
          - spec.parallelism
          - spec.template.spec.containers.[name=launcher].env.[name=CONCERTO_NNODES].value
