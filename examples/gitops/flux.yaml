# Lets Flux install the operator, and then the zones. See docs/how-to/gitops.md.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: cloud
  namespace: flux-system
spec:
  url: https://git.example.org/cloud.git
  ref: {branch: main}
  interval: 1m
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: operator
  namespace: flux-system
spec:
  releaseName: onezone-operator
  targetNamespace: onezone-system
  storageNamespace: onezone-system
  interval: 10m
  chart:
    spec:
      chart: ./onezone-operator
      sourceRef: {kind: GitRepository, name: cloud}
  install:
    createNamespace: true
    crds: CreateReplace
  upgrade:
    crds: CreateReplace # By default, Flux never upgrades CRDs.
  driftDetection:
    mode: enabled
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: zones
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: cloud}
  path: ./zones
  targetNamespace: onezone-system
  interval: 10m
  retryInterval: 20s # It fails until the operator's CRDs exist.
  prune: true
  wait: true
  timeout: 15m
  # By default, Flux would wait until the timeout for a hibernated zone, and for its fixtures.
  healthCheckExprs:
    - apiVersion: onezone.dev/v1alpha1
      current: >-
        status.conditions.exists(c, c.status == 'True' && c.observedGeneration == metadata.generation && (
          c.type == 'Reconciled' || c.reason == 'ZoneUnavailable' && c.message.matches(' is (hibernated|paused)$')))
      failed: >-
        status.conditions.exists(c, c.status == 'True' && c.observedGeneration == metadata.generation && c.type == 'Stalled')
