# A small cloud: apply the whole directory, in any order. The operator needs the values in ../values/cloud.yaml.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: zone
spec:
  replicas: 3
  tenantNamespaces: [alice, bob] # see ../tenants
  storage:
    size: 1Gi
  endpoint:
    type: NodePort
