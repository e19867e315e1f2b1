{{- $tenants := .Values.tenantNamespaces | default list }}
{{- $watched := include "onezone-operator.namespaces" . | splitList "," | compact }}
{{- range $tenants }}
{{- if or (has . $watched) (eq . $.Release.Namespace) }}
{{- fail (printf "tenantNamespaces cannot have %s: it is the operator's own namespace, or one of watchNamespaces" .) }}
{{- end }}
{{- end }}
{{- $name := include "onezone-operator.fullname" . }}
{{- $rules := .Files.Get "files/tenant-rules.yaml" | fromYaml }}
{{- /* Nothing would remove the finalizers in a namespace that the operator leaves. */}}
{{- if and .Release.IsUpgrade $watched (not (has "*" (.Values.abandonZones | default list))) }}
{{- with lookup "apps/v1" "Deployment" .Release.Namespace $name }}
{{- $before := include "onezone-operator.environment" . | fromJson }}
{{- range $namespace := $before.ONEZONE_TENANT_NAMESPACES | default "" | splitList "," | compact }}
{{- range $kind := has $namespace (concat $watched $tenants) | ternary list $rules.kinds }}
{{- if $.Capabilities.APIVersions.Has (print "onezone.dev/v1alpha1/" $kind) }}
{{- range (lookup "onezone.dev/v1alpha1" $kind $namespace "").items }}
{{- if has $rules.finalizer (.metadata.finalizers | default list) }}
{{- fail (printf "Keep %s in tenantNamespaces: %s %s has the operator's finalizer. First delete it, or set its deletionPolicy to Keep." $namespace $kind .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if and .Values.rbac.create $tenants }}
{{- $account := include "onezone-operator.serviceAccountName" . }}
---
# For tenants: bind it with a RoleBinding in a tenant's namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-tenant
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
rules:
  {{- toYaml $rules.tenant | nindent 2 }}
{{- if $watched }}
{{- range $tenants }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-fixtures
  namespace: {{ quote . }}
  labels:
    {{- include "onezone-operator.labels" $ | nindent 4 }}
rules:
  {{- toYaml $rules.operator | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-fixtures
  namespace: {{ quote . }}
  labels:
    {{- include "onezone-operator.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-fixtures
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ $.Release.Namespace | quote }}
{{- end }}
---
# Deleting a namespace deletes the operator's Role there. Without this, the finalizers of its
# fixtures would keep the namespace in Terminating for ever.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-finalizers
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
rules:
  {{- toYaml $rules.finalizers | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-finalizers
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-finalizers
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ .Release.Namespace | quote }}
{{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
---
# RBAC cannot limit a ClusterRole to some namespaces. This policy does so for writes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-finalizers
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
spec:
  # With its defaults, because a server-side apply compares this field as a whole.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      {{- range $rules.finalizers }}
      - apiGroups: {{ toJson .apiGroups }}
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: {{ toJson .resources }}
        scope: "*"
      {{- end }}
  matchConditions:
    - name: operator
      expression: {{ printf "request.userInfo.username == 'system:serviceaccount:%s:%s'" .Release.Namespace $account | quote }}
  validations:
    - expression: {{ printf "request.namespace in %s" (concat $watched $tenants | toJson) | quote }}
      message: This operator does not manage the namespace
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-finalizers
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}-finalizers
  validationActions: [Deny]
{{- end }}
{{- end }}
{{- end }}
