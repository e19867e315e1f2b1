{{/* A pod's labels and annotations. Call with (dict "root" $ "labels" <the chart's own, as YAML> "annotations" <a dict, optional>). */}}
{{- define "onezone-operator.podMetadata" -}}
labels:
  {{- merge dict (.root.Values.podLabels | default dict) (fromYaml .labels) | toYaml | nindent 2 }}
{{- with merge dict (.annotations | default dict) (.root.Values.podAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* What the specs of the operator's pod and of the test's have in common. */}}
{{- define "onezone-operator.podSpec" -}}
securityContext:
  runAsNonRoot: true
  {{- if not .Values.platformAssignsUsers }}
  {{- /* With --reuse-values, the values of an older release lack these. */}}
  {{- range list "runAsUser" "runAsGroup" }}
  {{ . }}: {{ hasKey $.Values . | ternary (index $.Values .) 10001 | int64 }}
  {{- end }}
  {{- end }}
  seccompProfile:
    type: RuntimeDefault
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- range $field := list "priorityClassName" "nodeSelector" "tolerations" }}
{{- with index $.Values $field }}
{{ toYaml (dict $field .) }}
{{- end }}
{{- end }}
{{- end }}
