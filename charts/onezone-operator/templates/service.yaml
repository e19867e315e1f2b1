apiVersion: v1
kind: Service
metadata:
  name: {{ include "onezone-operator.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "onezone-operator.selector" . | nindent 4 }}
  ports:
    - name: health
      port: 8080
      targetPort: health
    - name: metrics
      port: 8081
      targetPort: metrics
