# A zone that reports its problems. Each key of the Secret is a receiver:
#   kubectl create secret generic onezone-notifications \
#     --from-literal=mail='mailtos://user:password@smtp.example.org?to=ops@example.org' \
#     --from-literal=heartbeat=https://hc-ping.com/UUID
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: watched
spec:
  replicas: 3
  storage:
    size: 1Gi
  notifications:
    secretRef:
      name: onezone-notifications
  networkPolicy:
    enabled: true
