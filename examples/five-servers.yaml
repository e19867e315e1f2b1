# A zone that survives the loss of any two servers. With fewer than five nodes, some hold two servers and
# take both down when they fail. On three nodes, `spread: Required` allows no more than two on each.
# Volumes are deleted with the OneZone, and when their server is removed.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: large
spec:
  replicas: 5
  profile: Production # deletes old records: see 'kubectl explain onezone.spec.profile'
  storage:
    size: 1Gi
    persistentVolumeClaimRetentionPolicy:
      whenDeleted: Delete
      whenScaled: Delete
