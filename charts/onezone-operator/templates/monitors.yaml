{{- if .Values.monitoring.monitors }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "onezone-operator.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "onezone-operator.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
      # The label `namespace` on a zone's numbers is the zone's, not the operator's.
      honorLabels: true
      relabelings:
        - targetLabel: job
          replacement: onezone-operator
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "onezone-operator.fullname" . }}-servers
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  namespaceSelector:
    {{- with include "onezone-operator.namespaces" . }}
    matchNames:
      {{- splitList "," . | toYaml | nindent 6 }}
    {{- else }}
    any: true
    {{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/component: oned
      app.kubernetes.io/managed-by: onezone-operator
  podMetricsEndpoints:
    - port: admin
      relabelings:
        - targetLabel: job
          replacement: oned
        - sourceLabels: [__meta_kubernetes_pod_label_onezone_dev_zone]
          targetLabel: zone
{{- end }}
{{- range .Values.monitoring.cloudMetrics }}
---
# In the zone's namespace, because a monitor can only use a Secret beside it.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ printf "%s-cloud" .zone | quote }}
  namespace: {{ .namespace | quote }}
  labels:
    {{- include "onezone-operator.labels" $ | nindent 4 }}
    {{- with $.Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/component: oned
      app.kubernetes.io/managed-by: onezone-operator
      onezone.dev/zone: {{ .zone | quote }}
  podMetricsEndpoints:
    - port: admin
      path: /metrics/cloud
      # With these timestamps, and without the server's labels, a series continues on the next leader.
      honorTimestamps: true
      metricRelabelings:
        - action: labeldrop
          regex: instance|pod
      relabelings:
        - targetLabel: job
          replacement: oned-cloud
        - sourceLabels: [__meta_kubernetes_pod_label_onezone_dev_zone]
          targetLabel: zone
      {{- with .tokenSecret }}
      authorization:
        credentials:
          name: {{ . | quote }}
          key: token
      {{- end }}
{{- end }}
