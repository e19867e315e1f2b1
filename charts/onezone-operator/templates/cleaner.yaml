{{- if .Values.connectionCleaner.enabled }}
# On every node: closes its connections to servers that are gone. It needs the node's network and one capability, and
# no access to the API server. Pod Security calls that privileged, hence a namespace of its own.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ include "onezone-operator.fullname" . }}-cleaner
  namespace: {{ .Values.connectionCleaner.namespace | quote }}
  labels:
    {{- include "onezone-operator.commonLabels" . | nindent 4 }}
    app.kubernetes.io/component: cleaner
spec:
  selector:
    matchLabels:
      {{- include "onezone-operator.cleanerSelector" . | nindent 6 }}
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 25%
  template:
    metadata:
      {{- include "onezone-operator.podMetadata" (dict "root" $ "labels" (include "onezone-operator.cleanerSelector" .)) | nindent 6 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      hostNetwork: true
      terminationGracePeriodSeconds: 2
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . | quote }}
        {{- end }}
      {{- end }}
      nodeSelector:
        kubernetes.io/os: linux
      # Clients are on every node, whatever its taints.
      tolerations:
        - operator: Exists
      containers:
        - name: cleaner
          image: {{ include "onezone-operator.image" (dict "image" .Values.image "default" .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - clean-connections
            - --metrics-port={{ .Values.connectionCleaner.metricsPort }}
          resources:
            {{- toYaml .Values.connectionCleaner.resources | nindent 12 }}
          securityContext:
            # Kubernetes gives capabilities to root only.
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_ADMIN]
            seccompProfile:
              type: RuntimeDefault
{{- end }}
