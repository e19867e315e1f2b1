# A lost zone returns in an empty cluster, under its old name. All other settings, and their Secrets,
# come from the file. The chart's allowed.buckets must list the bucket. First create two Secrets:
#   kubectl create secret generic onezone-recovery --from-file=recovery_key=zone.key
#   kubectl create secret generic onezone-s3 --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: zone
spec:
  bootstrap:
    restore:
      location: s3://front-end-backups/zone/zone-202603010200-1a2b3c4d.sealed.bck
      storage:
        s3:
          bucket: front-end-backups
          endpoint: https://s3.example.org
          credentialsSecretRef: {name: onezone-s3}
      recoveryKeySecretRef: {name: onezone-recovery}
