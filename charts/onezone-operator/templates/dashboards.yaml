{{- if .Values.monitoring.dashboards }}
{{- range $path, $content := .Files.Glob "files/dashboards/*.json" }}
{{- $name := base $path | trimSuffix ".json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "onezone-operator.fullname" $ }}-{{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "onezone-operator.labels" $ | nindent 4 }}
    {{- with $.Values.monitoring.dashboardLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  onezone-{{ $name }}.json: |-
    {{- $content | toString | nindent 4 }}
{{- end }}
{{- end }}
