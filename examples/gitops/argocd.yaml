# Lets Argo CD install the operator, and then the zones. See docs/how-to/gitops.md.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: operator
  namespace: argocd
  finalizers: [resources-finalizer.argocd.argoproj.io]
spec:
  project: default
  source:
    repoURL: https://git.example.org/cloud.git
    targetRevision: main
    path: onezone-operator
    helm:
      releaseName: onezone-operator
  destination:
    server: https://kubernetes.default.svc
    namespace: onezone-system
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    syncOptions: [CreateNamespace=true]
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: zones
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example.org/cloud.git
    targetRevision: main
    path: zones
  destination:
    server: https://kubernetes.default.svc
    namespace: onezone-system
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    retry: # It fails until the operator's CRDs exist.
      limit: 20
      refresh: true
      backoff: {duration: 5s, maxDuration: 20s}
