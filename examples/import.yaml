# A zone that starts from an existing OpenNebula's database. It stops after a dry run, until you approve the result:
# see docs/how-to/move-to-kubernetes.md.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: moved
spec:
  replicas: 3
  bootstrap:
    import:
      storage:
        volume:
          claimName: onezone-old
      file: one.db
      oneKeySecretRef:
        name: onezone-old
      onedConfSecretRef:
        name: onezone-old
