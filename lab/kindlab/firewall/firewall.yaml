# kube-router's firewall alone: it makes each node enforce NetworkPolicies, and touches no route and no Service.
apiVersion: v1
kind: ServiceAccount
metadata: {name: kube-router, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: kube-router}
rules:
  - {apiGroups: [""], resources: [namespaces, pods, services, nodes, endpoints], verbs: [get, list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: kube-router}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: kube-router}
subjects: [{kind: ServiceAccount, name: kube-router, namespace: kube-system}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: kube-router, namespace: kube-system}
spec:
  selector: {matchLabels: {app: kube-router}}
  template:
    metadata: {labels: {app: kube-router}}
    spec:
      hostNetwork: true
      serviceAccountName: kube-router
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      containers:
        - name: kube-router
          image: localhost/firewall:lab
          imagePullPolicy: Never
          # What does not run has no heartbeat, without which /healthz would fail.
          args: [--run-router=false, --run-service-proxy=false, --run-firewall=true]
          env: [{name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          securityContext: {privileged: true}
          readinessProbe: {httpGet: {path: /healthz, port: 20244, host: 127.0.0.1}, periodSeconds: 2}
          volumeMounts: [{name: lock, mountPath: /run/xtables.lock}]
      volumes: [{name: lock, hostPath: {path: /run/xtables.lock, type: FileOrCreate}}]
