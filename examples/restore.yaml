# A new zone restored from a OneZoneBackup in the same namespace.
# It takes over the hosts unless the original is alive; with restore.inactive, it leaves them alone.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: restored
spec:
  replicas: 3
  storage:
    size: 1Gi
  bootstrap:
    restore:
      backupRef:
        name: now
