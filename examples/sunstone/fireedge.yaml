# Sunstone for the OneZone `zone` in the namespace `cloud`. Replace the image, and create the Secret first:
# see docs/how-to/sunstone.md.
apiVersion: v1
kind: ConfigMap
metadata: {name: fireedge, namespace: cloud}
data:
  fireedge-server.conf: |
    host: '0.0.0.0'
    port: 2616
    one_xmlrpc: 'http://zone.cloud.svc:2633/RPC2'
    default_zone: {id: 0, name: 'OpenNebula', endpoint: 'http://zone.cloud.svc:2633/RPC2'}
    guacd: {host: 'localhost', port: 4822}
    auth: 'opennebula'
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: fireedge, namespace: cloud}
spec:
  replicas: 2
  selector: {matchLabels: {app.kubernetes.io/name: fireedge}}
  template:
    metadata: {labels: {app.kubernetes.io/name: fireedge}}
    spec:
      containers:
        - name: fireedge
          image: registry.example.org/fireedge:7.4.0
          command: [node, /usr/lib/one/fireedge/dist/index.js]
          ports: [{name: http, containerPort: 2616}]
          readinessProbe: {httpGet: {path: /, port: http}}
          volumeMounts:
            - {name: settings, mountPath: /etc/one/fireedge-server.conf, subPath: fireedge-server.conf}
            - {name: secrets, mountPath: /var/lib/one/.one}
            - {name: probes, mountPath: /var/lib/one/remotes/etc/im/kvm-probes.d}
      volumes:
        - {name: settings, configMap: {name: fireedge}}
        - {name: secrets, secret: {secretName: fireedge}}
        - {name: probes, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata: {name: fireedge, namespace: cloud}
spec:
  selector: {app.kubernetes.io/name: fireedge}
  sessionAffinity: ClientIP
  ports: [{name: http, port: 80, targetPort: http}]
