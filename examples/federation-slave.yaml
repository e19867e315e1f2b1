# A zone that joins a federation. Its master has "federation: {}" in its spec.
# The Secret has the keys token, from "onezone federation invite NAME" in the master, and one_auth, as in the master.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: east
spec:
  replicas: 3
  storage:
    size: 1Gi
  credentialsSecretRef:
    name: onezone-federation
  federation:
    tokenSecretRef:
      name: onezone-federation
  networkPolicy:
    enabled: true
