# A lost zone returns under its old name, from a file that `kubectl onezone download` has saved.
# All other settings, and their Secrets, come from that file.
#   kubectl create secret generic onezone-recovery --from-file=recovery_key=zone.key
#   kubectl apply -f restore-from-file.yaml
#   kubectl onezone upload zone zone.bck
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: zone
spec:
  bootstrap:
    restore:
      location: file:///backups/zone/uploaded.sealed.bck
      storage:
        volume: {claimName: onezone-zone-backups}
      recoveryKeySecretRef: {name: onezone-recovery}
