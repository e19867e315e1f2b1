# A zone with HTTPS. The zone's own CA issues the certificate and renews it; clients trust ca.crt in
# Secret secure-tls. With `issuerRef: {name: …}` cert-manager issues it; with `secretRef: {name: …}` you supply it.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: secure
spec:
  replicas: 3
  protectCredentials: true
  storage:
    size: 1Gi
  endpoint:
    type: NodePort
    nodePort: 30263
  tls:
    enabled: true
    dnsNames: [front.example.org]
