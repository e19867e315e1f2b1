{{- if .Values.networkPolicy.enabled }}
# Nobody but the kubelet and Prometheus has anything to ask of the operator. Where it goes is not limited: it calls the
# API server and all servers of all zones.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "onezone-operator.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "onezone-operator.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: metrics
          protocol: TCP
      {{- with .Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports:
        - port: health
          protocol: TCP
{{- end }}
