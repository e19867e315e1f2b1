# A zone behind NetworkPolicies: pods of the web interface may call it, and Prometheus may read its metrics. Everybody
# else, except the zone's own servers and backups and the operator, is cut off. The CNI plugin must enforce NetworkPolicies.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: guarded
spec:
  replicas: 3
  storage:
    size: 1Gi
  networkPolicy:
    enabled: true
    clientsFrom:
      - podSelector:
          matchLabels:
            app.kubernetes.io/name: fireedge
    metricsFrom:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: monitoring
        podSelector:
          matchLabels:
            app.kubernetes.io/name: prometheus
