# A zone whose guests report to OneGate. Replace the address with one that guests can reach, and
# that leads to the zone's Service: usually that of its LoadBalancer.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: gated
spec:
  replicas: 3
  storage:
    size: 1Gi
  oneGate:
    endpoint: http://192.0.2.10:5030
  networkPolicy:
    enabled: true
    oneGateFrom:
      - ipBlock: {cidr: 192.0.2.0/24}
