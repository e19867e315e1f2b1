# A zone with OpenNebula's FireEdge and OneFlow. Build both images yourself, and add them to the
# chart's allowed.images: see docs/how-to/sunstone.md.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: zone
spec:
  replicas: 3
  fireEdge:
    image: registry.example.org/fireedge:7.4.0
    settings:
      session_expiration: 60
  oneFlow:
    image: registry.example.org/oneflow:7.4.0
    settings:
      default_cooldown: 60
  # Both need the event port, which has no login. This keeps other pods away from it.
  networkPolicy:
    enabled: true
