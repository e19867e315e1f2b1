{{- /* `helm test`: the operator answers, and, where a zone is named, its leader Service takes a call. */}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "onezone-operator.fullname" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  {{- $labels := dict "app.kubernetes.io/name" (printf "%s-test" (include "onezone-operator.name" .)) "app.kubernetes.io/instance" .Release.Name }}
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- include "onezone-operator.podMetadata" (dict "root" $ "labels" (toYaml $labels) "annotations" $hook) | nindent 2 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  activeDeadlineSeconds: 120
  {{- include "onezone-operator.podSpec" . | nindent 2 }}
  {{- with (.Values.affinity).nodeAffinity }}
  affinity:
    nodeAffinity:
      {{- toYaml . | nindent 6 }}
  {{- end }}
  containers:
    - name: test
      image: {{ include "onezone-operator.image" (dict "image" .Values.onedImage "default" .Chart.AppVersion) | quote }}
      command:
        - python3
        - -c
        - |
          import ssl, sys, urllib.request, xmlrpc.client
          operator, zone = sys.argv[1:]
          assert urllib.request.urlopen(operator, timeout=10).status == 200
          print("the operator answers")
          if zone:
              options = {"context": ssl._create_unverified_context()} if zone.startswith("https:") else {}
              # No credentials here: a leader that serves refuses such a login in OpenNebula's own way.
              success, message, code = xmlrpc.client.ServerProxy(zone, **options).one.zone.raftstatus("nobody:nothing")[:3]
              assert not success and code == 0x0100, (success, message, code)
              print("the leader answers:", message)
        - {{ printf "http://%s:8080/healthz" (include "onezone-operator.fullname" .) | quote }}
        - {{ if .Values.test.zoneName }}{{ printf "%s://%s.%s.svc:2633/RPC2" (ternary "https" "http" .Values.test.zoneTls) .Values.test.zoneName (default .Release.Namespace .Values.test.zoneNamespace) | quote }}{{ else }}""{{ end }}
      resources:
        requests:
          cpu: 10m
          memory: 64Mi
        limits:
          memory: 128Mi
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
