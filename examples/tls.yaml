# A zone with HTTPS under a name of its own. The zone's CA issues the certificate and renews it; clients trust ca.crt in
# Secret secure-tls. With `issuerRef: {name: …}` cert-manager issues it; with `secretRef: {name: …}` you supply it.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: secure
spec:
  replicas: 3
  storage:
    size: 1Gi
  endpoint:
    type: NodePort
    nodePort: 30263
  tls:
    dnsNames: [front.example.org]
