# A zone of one server: no failover, for a small trial. `kubectl scale onezone single --replicas 3`
# makes it highly available later, without downtime.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: single
spec:
  replicas: 1
  storage:
    size: 1Gi
