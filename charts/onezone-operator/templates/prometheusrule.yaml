{{- if .Values.monitoring.alerts }}
{{- $pages := printf "%sdocs/runbooks/" .Values.monitoring.runbookUrl }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "onezone-operator.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    {{- range list "files/alerts.yaml" "files/alerts-operator.yaml" }}
    {{- ($.Files.Get . | replace "docs/runbooks/" $pages | fromYaml).groups | toYaml | nindent 4 }}
    {{- end }}
{{- end }}
