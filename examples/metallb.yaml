# A zone with a floating address from MetalLB: the address is announced from the leader's node, and moves with it.
# For a fixed address add `address: <IP>` beside `pool`, which names one of MetalLB's IPAddressPools.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: floating
spec:
  replicas: 3
  storage:
    size: 1Gi
  endpoint:
    type: LoadBalancer
    metallb:
      pool: lab
