apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "onezone-operator.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "onezone-operator.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  # Only the one that holds the Lease is at work; the others take over when it goes.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 1
      maxSurge: 1
  selector:
    matchLabels:
      {{- include "onezone-operator.selector" . | nindent 6 }}
  template:
    metadata:
      {{- include "onezone-operator.podMetadata" (dict "root" $ "labels" (include "onezone-operator.labels" .)) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "onezone-operator.serviceAccountName" . }}
      automountServiceAccountToken: true
      # Variables of Services share the prefix of the operator's settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      {{- include "onezone-operator.podSpec" . | nindent 6 }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: operator
          image: {{ include "onezone-operator.image" (dict "image" .Values.image "default" .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - run
          env:
            - name: ONEZONE_ONED_IMAGE
              value: {{ include "onezone-operator.image" (dict "image" .Values.onedImage "default" .Chart.AppVersion) | quote }}
            - name: ONEZONE_NAMESPACES
              value: {{ include "onezone-operator.namespaces" . | quote }}
            {{- with .Values.tenantNamespaces }}
            - name: ONEZONE_TENANT_NAMESPACES
              value: {{ join "," . | quote }}
            {{- end }}
            - name: ONEZONE_ALLOWED
              value: {{ toJson .Values.allowed | quote }}
            {{- if .Values.platformAssignsUsers }}
            - name: ONEZONE_PLATFORM_ASSIGNS_USERS
              value: "true"
            {{- end }}
            {{- if ne (include "onezone-operator.readNodes" .) "true" }}
            - name: ONEZONE_READ_NODES
              value: "false"
            {{- end }}
            - name: ONEZONE_POD_IP
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: status.podIP
            - name: ONEZONE_LEASE_NAMESPACE
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.namespace
            - name: ONEZONE_LEASE_NAME
              value: {{ include "onezone-operator.fullname" . | quote }}
            - name: ONEZONE_LOG_LEVEL
              value: {{ upper .Values.logLevel | quote }}
            {{- range $name, $value := .Values.extraEnv }}
            - name: {{ $name }}
              value: {{ $value | quote }}
            {{- end }}
          ports:
            - name: health
              containerPort: 8080
            - name: metrics
              containerPort: 8081
          startupProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 30
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 16Mi
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "onezone-operator.selector" . | nindent 14 }}
        {{- end }}
