# A zone with hook scripts, whose events only FireEdge may follow. Create the scripts with:
#   kubectl create configmap onezone-hooks --from-file=register-dns.sh
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: hooked
spec:
  replicas: 3
  storage:
    size: 1Gi
  hooks:
    configMapRef:
      name: onezone-hooks
  events:
    enabled: true
  networkPolicy:
    enabled: true
    eventsFrom:
      - podSelector:
          matchLabels: {app: fireedge}
    hookPorts: [8081]
