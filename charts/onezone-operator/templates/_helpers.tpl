{{- define "onezone-operator.name" -}}
{{- .Chart.Name | trunc 63 | trimSuffix "-" -}}
{{- end }}

{{- define "onezone-operator.fullname" -}}
{{- if contains .Chart.Name .Release.Name -}}
{{- .Release.Name | trunc 53 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name .Chart.Name | trunc 53 | trimSuffix "-" -}}
{{- end -}}
{{- end }}

{{/* Only labels that never change may select. */}}
{{- define "onezone-operator.selector" -}}
app.kubernetes.io/name: {{ include "onezone-operator.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "onezone-operator.cleanerSelector" -}}
app.kubernetes.io/name: {{ include "onezone-operator.name" . }}-cleaner
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* A version as a quoted label value: at most 63 characters, no "+" (which Flux appends), and an alphanumeric end. */}}
{{- define "onezone-operator.labelValue" -}}
{{- regexReplaceAll "[^A-Za-z0-9._-]" . "_" | trunc 63 | trimAll "._-" | quote -}}
{{- end }}

{{- define "onezone-operator.commonLabels" -}}
{{ include "onezone-operator.selector" . }}
app.kubernetes.io/part-of: opennebula
app.kubernetes.io/version: {{ include "onezone-operator.labelValue" .Chart.AppVersion }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ include "onezone-operator.labelValue" (printf "%s-%s" .Chart.Name .Chart.Version) }}
{{- end }}

{{- define "onezone-operator.labels" -}}
{{ include "onezone-operator.commonLabels" . }}
app.kubernetes.io/component: operator
{{- end }}

{{- define "onezone-operator.serviceAccountName" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "onezone-operator.fullname" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- required "serviceAccount.name is needed when serviceAccount.create is false" .Values.serviceAccount.name -}}
{{- end -}}
{{- end }}

{{/* The namespaces that the operator manages, separated by commas; empty for all of them. */}}
{{- define "onezone-operator.namespaces" -}}
{{- if not (has "*" .Values.watchNamespaces) -}}
{{- join "," (default (list .Release.Namespace) .Values.watchNamespaces) -}}
{{- end -}}
{{- end }}

{{/* "true" or "false". By default, an installation that needed no ClusterRole still needs none. */}}
{{- define "onezone-operator.readNodes" -}}
{{- if kindIs "bool" .Values.rbac.readNodes -}}
{{- .Values.rbac.readNodes -}}
{{- else -}}
{{- and .Values.rbac.create (or .Values.rbac.aggregate (has "*" .Values.watchNamespaces)) -}}
{{- end -}}
{{- end }}

{{/* An image by digest, else by tag, else by the chart's own version. Call with (dict "image" … "default" …). */}}
{{- define "onezone-operator.image" -}}
{{- if .image.digest -}}
{{- printf "%s@%s" .image.repository .image.digest -}}
{{- else -}}
{{- printf "%s:%s" .image.repository (default (replace "+" "_" .default) .image.tag) -}}
{{- end -}}
{{- end }}
