{{- if and .Values.rbac.create (eq (include "onezone-operator.readNodes" .) "true") }}
{{- $name := printf "%s-%s-nodes" .Release.Namespace (include "onezone-operator.fullname" .) }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
rules:
  {{- .Files.Get "files/cluster-rules.yaml" | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "onezone-operator.serviceAccountName" . }}
    namespace: {{ .Release.Namespace | quote }}
{{- end }}
