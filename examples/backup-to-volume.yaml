# A zone that is backed up into a volume of your own every night, and one backup on demand.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: onezone-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 5Gi
---
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: nightly
spec:
  replicas: 3
  storage:
    size: 1Gi
  backup:
    schedule: "0 2 * * *"
    storage:
      volume:
        claimName: onezone-backups
    retention:
      last: 7
      weekly: 4
---
apiVersion: onezone.dev/v1alpha1
kind: OneZoneBackup
metadata:
  name: now
spec:
  zoneRef:
    name: nightly
