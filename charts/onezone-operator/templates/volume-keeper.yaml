{{- $namespaces := include "onezone-operator.namespaces" . }}
{{- /* The version decides, because helm template lists no kinds. An operator without the right says so in its zones' status. */}}
{{- $hasPolicies := or (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) (.Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy") }}
{{- $isGranted := and (eq (include "onezone-operator.readNodes" .) "true") (or $hasPolicies (not $namespaces)) }}
{{- if kindIs "bool" .Values.rbac.keepVolumes }}
{{- $isGranted = .Values.rbac.keepVolumes }}
{{- end }}
{{- if and .Values.rbac.create $isGranted }}
{{- $name := printf "%s-%s-volumes" .Release.Namespace (include "onezone-operator.fullname" .) }}
{{- $account := include "onezone-operator.serviceAccountName" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
rules:
  {{- .Files.Get "files/volume-rules.yaml" | nindent 2 }}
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
    name: {{ $account }}
    namespace: {{ .Release.Namespace | quote }}
{{- if and $namespaces $hasPolicies }}
---
# RBAC cannot confine a right on PersistentVolumes to namespaces, or to one field.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  # With its defaults, because a server-side apply compares this field as a whole.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [persistentvolumes]
        scope: "*"
  matchConditions:
    - name: by-the-operator
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:{{ $account }}"
  validations:
    - message: the operator may change only the volumes of its namespaces
      expression: has(oldObject.spec.claimRef) && dyn(oldObject.spec.claimRef)["namespace"] in {{ splitList "," $namespaces | toJson }}
    - message: the operator may change only the reclaim policy in a volume's spec
      expression: >-
        size(dyn(object.spec)) == size(dyn(oldObject.spec)) && dyn(object.spec).all(key,
        key == "persistentVolumeReclaimPolicy" || dyn(object.spec)[key] == dyn(oldObject.spec)[key])
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
{{- end }}
