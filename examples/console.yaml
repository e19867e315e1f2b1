# A zone whose web console is at https://cloud.example.org/console/. The chart's values must allow it:
#   allowed: {ingressHosts: [cloud.example.org], ingressClasses: [nginx]}
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: visible
spec:
  replicas: 3
  # Where the ingress controller's pods are, so that the zone sees each browser's own address.
  trustedProxies: [10.244.8.0/24]
  console:
    ingress:
      host: cloud.example.org
      className: nginx
      tlsSecretRef:
        name: onezone-console-tls
