# A zone that survives the loss of any one server. This is what `make up` applies.
# The leader is reached on port 32633 of every node, so that a program outside of the cluster can write to it.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: zone
spec:
  replicas: 3
  storage:
    size: 1Gi
  endpoint:
    type: NodePort
    nodePort: 32633
