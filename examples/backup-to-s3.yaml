# A zone that is backed up into a bucket every six hours. The store may be Amazon's or your own.
apiVersion: v1
kind: Secret
metadata:
  name: onezone-s3-keys
stringData:
  AWS_ACCESS_KEY_ID: change-me
  AWS_SECRET_ACCESS_KEY: change-me
---
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: to-s3
spec:
  replicas: 3
  storage:
    size: 1Gi
  backup:
    schedule: "0 */6 * * *"
    timeZone: Europe/Madrid
    storage:
      s3:
        bucket: front-end-backups
        prefix: production
        endpoint: https://s3.example.org
        region: eu-south-2
        credentialsSecretRef:
          name: onezone-s3-keys
    retention:
      last: 8
      daily: 14
      weekly: 8
