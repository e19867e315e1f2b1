apiVersion: v1
kind: ServiceAccount
metadata:
  name: zone
  namespace: front
  labels:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
    app.kubernetes.io/part-of: opennebula
    app.kubernetes.io/managed-by: onezone-operator
    onezone.dev/zone: zone
  ownerReferences:
  - apiVersion: onezone.dev/v1alpha1
    kind: OneZone
    name: zone
    uid: uid-zone
    controller: true
    blockOwnerDeletion: true
  annotations:
    onezone.dev/desired: cdef0a00c6d1d457
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zone
  namespace: front
  labels:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
    app.kubernetes.io/part-of: opennebula
    app.kubernetes.io/managed-by: onezone-operator
    onezone.dev/zone: zone
  ownerReferences:
  - apiVersion: onezone.dev/v1alpha1
    kind: OneZone
    name: zone
    uid: uid-zone
    controller: true
    blockOwnerDeletion: true
  annotations:
    onezone.dev/desired: ca7ff1fbc021cc03
rules:
- apiGroups:
  - discovery.k8s.io
  resources:
  - endpointslices
  resourceNames:
  - zone-leader
  verbs:
  - get
  - patch
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zone
  namespace: front
  labels:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
    app.kubernetes.io/part-of: opennebula
    app.kubernetes.io/managed-by: onezone-operator
    onezone.dev/zone: zone
  ownerReferences:
  - apiVersion: onezone.dev/v1alpha1
    kind: OneZone
    name: zone
    uid: uid-zone
    controller: true
    blockOwnerDeletion: true
  annotations:
    onezone.dev/desired: b1ce15fe91736fff
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: zone
subjects:
- kind: ServiceAccount
  name: zone
  namespace: front
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: zone-config
  namespace: front
  labels:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
    app.kubernetes.io/part-of: opennebula
    app.kubernetes.io/managed-by: onezone-operator
    onezone.dev/zone: zone
  ownerReferences:
  - apiVersion: onezone.dev/v1alpha1
    kind: OneZone
    name: zone
    uid: uid-zone
    controller: true
    blockOwnerDeletion: true
  annotations:
    onezone.dev/desired: 04d9112bd9e1a5f3
data:
  oned.conf: |
    # Made by onezone-operator from the OneZone zone; changes made here are undone.
    LOG = [ SYSTEM = "std", DEBUG_LEVEL = 2 ]
    LISTEN_ADDRESS = "0.0.0.0"
    PORT = 2633
    DB = [ BACKEND = "sqlite" ]
    FEDERATION = [ MODE = "STANDALONE", ZONE_ID = 0, SERVER_ID = "AUTO", MASTER_ONED = "" ]
    RAFT = [
        LIMIT_PURGE = 100000,
        LOG_RETENTION = 250000,
        LOG_PURGE_TIMEOUT = 60,
        ELECTION_TIMEOUT_MS = 1000,
        BROADCAST_TIMEOUT_MS = 150,
        XMLRPC_TIMEOUT_MS = 1000
    ]
    PEER = [ LISTEN_ADDRESS = "0.0.0.0", PORT = 2635, DIRECTORY = "/etc/one/peers" ]
    ADMIN = [ LISTEN_ADDRESS = "0.0.0.0", PORT = 2636 ]
    API_TLS = [ CERTIFICATE = "/etc/one/tls/tls.crt", KEY = "/etc/one/tls/tls.key", CA = "/etc/one/tls/ca.crt" ]
    RAFT_LEADER_HOOK = [ COMMAND = "kubernetes", ARGUMENTS = "leader zone-leader 2633" ]
    RAFT_FOLLOWER_HOOK = [ COMMAND = "kubernetes", ARGUMENTS = "follower zone-leader 2633" ]
  bootstrap: ''
---
apiVersion: v1
kind: Service
metadata:
  name: zone
  namespace: front
  labels:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
    app.kubernetes.io/part-of: opennebula
    app.kubernetes.io/managed-by: onezone-operator
    onezone.dev/zone: zone
  ownerReferences:
  - apiVersion: onezone.dev/v1alpha1
    kind: OneZone
    name: zone
    uid: uid-zone
    controller: true
    blockOwnerDeletion: true
  annotations:
    onezone.dev/desired: c931571a9844b9d4
spec:
  type: ClusterIP
  ipFamilyPolicy: SingleStack
  ports:
  - name: api
    port: 2633
    protocol: TCP
    targetPort: 2633
---
apiVersion: v1
kind: Service
metadata:
  name: zone-any
  namespace: front
  labels:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
    app.kubernetes.io/part-of: opennebula
    app.kubernetes.io/managed-by: onezone-operator
    onezone.dev/zone: zone
  ownerReferences:
  - apiVersion: onezone.dev/v1alpha1
    kind: OneZone
    name: zone
    uid: uid-zone
    controller: true
    blockOwnerDeletion: true
  annotations:
    onezone.dev/desired: 0c2acad34d9c4528
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
  ports:
  - name: api
    port: 2633
    protocol: TCP
    targetPort: api
---
apiVersion: v1
kind: Service
metadata:
  name: zone-servers
  namespace: front
  labels:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
    app.kubernetes.io/part-of: opennebula
    app.kubernetes.io/managed-by: onezone-operator
    onezone.dev/zone: zone
  ownerReferences:
  - apiVersion: onezone.dev/v1alpha1
    kind: OneZone
    name: zone
    uid: uid-zone
    controller: true
    blockOwnerDeletion: true
  annotations:
    onezone.dev/desired: b4d8fe470da9fcff
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
  ports:
  - name: api
    port: 2633
    protocol: TCP
    targetPort: api
  - name: peer
    port: 2635
    protocol: TCP
    targetPort: peer
  - name: admin
    port: 2636
    protocol: TCP
    targetPort: admin
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: zone-leader
  namespace: front
  labels:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
    app.kubernetes.io/part-of: opennebula
    app.kubernetes.io/managed-by: onezone-operator
    onezone.dev/zone: zone
    kubernetes.io/service-name: zone
    endpointslice.kubernetes.io/managed-by: onezone-operator
  ownerReferences:
  - apiVersion: onezone.dev/v1alpha1
    kind: OneZone
    name: zone
    uid: uid-zone
    controller: true
    blockOwnerDeletion: true
  annotations:
    onezone.dev/desired: f4906156ee93e27c
addressType: IPv4
ports:
- name: api
  port: 2633
  protocol: TCP
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zone
  namespace: front
  labels:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
    app.kubernetes.io/part-of: opennebula
    app.kubernetes.io/managed-by: onezone-operator
    onezone.dev/zone: zone
  ownerReferences:
  - apiVersion: onezone.dev/v1alpha1
    kind: OneZone
    name: zone
    uid: uid-zone
    controller: true
    blockOwnerDeletion: true
  annotations:
    onezone.dev/desired: e876706e59bbb867
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      app.kubernetes.io/name: opennebula
      app.kubernetes.io/instance: zone
      app.kubernetes.io/component: oned
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zone
  namespace: front
  labels:
    app.kubernetes.io/name: opennebula
    app.kubernetes.io/instance: zone
    app.kubernetes.io/component: oned
    app.kubernetes.io/part-of: opennebula
    app.kubernetes.io/managed-by: onezone-operator
    onezone.dev/zone: zone
  ownerReferences:
  - apiVersion: onezone.dev/v1alpha1
    kind: OneZone
    name: zone
    uid: uid-zone
    controller: true
    blockOwnerDeletion: true
  annotations:
    onezone.dev/desired: d7d20aced03ed77c
spec:
  serviceName: zone-servers
  replicas: 3
  updateStrategy:
    type: OnDelete
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  revisionHistoryLimit: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: opennebula
      app.kubernetes.io/instance: zone
      app.kubernetes.io/component: oned
  template:
    metadata:
      labels:
        app.kubernetes.io/name: opennebula
        app.kubernetes.io/instance: zone
        app.kubernetes.io/component: oned
        app.kubernetes.io/part-of: opennebula
        app.kubernetes.io/managed-by: onezone-operator
        onezone.dev/zone: zone
      annotations:
        onezone.dev/config: 365f68097322f8b4
    spec:
      serviceAccountName: zone
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      initContainers:
      - name: prepare
        image: example.org/oned:1
        imagePullPolicy: IfNotPresent
        command:
        - sh
        - -c
        - '[ -z "$ONED_REBUILD" ] || exec "$@"; echo Nothing to prepare.'
        - sh
        - onedb
        - prepare
        - --config
        - /etc/one/oned.conf
        env:
        - name: ONED_POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: ONED_POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        - name: ONED_NODE_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: spec.nodeName
        - name: ONED_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: ONED_SERVER_NAME
          value: $(ONED_POD_NAME)
        - name: ONED_SERVER_ENDPOINT
          value: https://$(ONED_POD_NAME).zone-servers.front.svc:2633/RPC2
        - name: ONED_SERVER_PEER
          value: $(ONED_POD_NAME).zone-servers.front.svc:2635
        - name: ONED_ZONE_ENDPOINT
          value: https://zone.front.svc:2633/RPC2
        - name: ONED_BOOTSTRAP
          valueFrom:
            configMapKeyRef:
              name: zone-config
              key: bootstrap
              optional: true
        - name: ONED_VAR
          value: /var/lib/one
        - name: ONED_FENCE_FILE
          value: /etc/one/pod/fenced
        - name: ONED_ROUTE_SECONDS
          value: '2'
        - name: ONE_AUTH
          value: /etc/one/auth/one_auth
        - name: ONED_REBUILD
          valueFrom:
            configMapKeyRef:
              name: zone-config
              key: founding
              optional: true
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            memory: 1Gi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - name: data
          mountPath: /var/lib/one
        - name: config
          mountPath: /etc/one/oned.conf
          subPath: oned.conf
          readOnly: true
        - name: auth
          mountPath: /etc/one/auth
          readOnly: true
        - name: peers
          mountPath: /etc/one/peers
          readOnly: true
        - name: pod
          mountPath: /etc/one/pod
          readOnly: true
        - name: tmp
          mountPath: /tmp
      containers:
      - name: oned
        image: example.org/oned:1
        imagePullPolicy: IfNotPresent
        command:
        - oned
        - serve
        - -c
        - /etc/one/oned.conf
        env:
        - name: ONED_POD_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: ONED_POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        - name: ONED_NODE_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: spec.nodeName
        - name: ONED_NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: ONED_SERVER_NAME
          value: $(ONED_POD_NAME)
        - name: ONED_SERVER_ENDPOINT
          value: https://$(ONED_POD_NAME).zone-servers.front.svc:2633/RPC2
        - name: ONED_SERVER_PEER
          value: $(ONED_POD_NAME).zone-servers.front.svc:2635
        - name: ONED_ZONE_ENDPOINT
          value: https://zone.front.svc:2633/RPC2
        - name: ONED_BOOTSTRAP
          valueFrom:
            configMapKeyRef:
              name: zone-config
              key: bootstrap
              optional: true
        - name: ONED_VAR
          value: /var/lib/one
        - name: ONED_FENCE_FILE
          value: /etc/one/pod/fenced
        - name: ONED_ROUTE_SECONDS
          value: '2'
        - name: ONE_AUTH
          value: /etc/one/auth/one_auth
        - name: ONED_SSH_DIR
          value: /etc/one/ssh
        ports:
        - name: api
          containerPort: 2633
          protocol: TCP
        - name: peer
          containerPort: 2635
          protocol: TCP
        - name: admin
          containerPort: 2636
          protocol: TCP
        startupProbe:
          exec:
            command:
            - python3
            - -IS
            - -c
            - |
              import os, socket, sys, time
              port, seconds = map(int, sys.argv[1:])
              deadline, answer = time.monotonic() + seconds, b""
              while answer[9:12] != b"200" and time.monotonic() < deadline:
                  time.sleep(0.1)
                  try:
                      with socket.create_connection((os.environ["ONED_POD_IP"], port), 2) as server:
                          server.sendall(b"GET /readyz HTTP/1.0\r\n\r\n")
                          answer = server.makefile("rb").readline()
                  except OSError:
                      answer = b""
              sys.exit(0 if answer else "the server does not answer on its admin port")
            - '2636'
            - '60'
          periodSeconds: 1
          timeoutSeconds: 75
          failureThreshold: 5
          successThreshold: 1
        livenessProbe:
          httpGet:
            path: /livez
            port: admin
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
          successThreshold: 1
        readinessProbe:
          httpGet:
            path: /readyz
            port: admin
            scheme: HTTP
          periodSeconds: 2
          timeoutSeconds: 2
          failureThreshold: 2
          successThreshold: 1
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            memory: 1Gi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: data
          mountPath: /var/lib/one
        - name: config
          mountPath: /etc/one/oned.conf
          subPath: oned.conf
          readOnly: true
        - name: auth
          mountPath: /etc/one/auth
          readOnly: true
        - name: peers
          mountPath: /etc/one/peers
          readOnly: true
        - name: pod
          mountPath: /etc/one/pod
          readOnly: true
        - name: tmp
          mountPath: /tmp
        - name: tls
          mountPath: /etc/one/tls
          readOnly: true
        - name: ssh
          mountPath: /etc/one/ssh
          readOnly: true
        - name: token
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
      volumes:
      - name: config
        configMap:
          name: zone-config
      - name: auth
        secret:
          secretName: zone-auth
          defaultMode: 288
          items:
          - key: one_auth
            path: one_auth
      - name: peers
        secret:
          secretName: zone-peers
          defaultMode: 288
      - name: tls
        secret:
          secretName: zone-tls
          defaultMode: 288
      - name: ssh
        secret:
          secretName: zone-ssh
          defaultMode: 288
          optional: true
      - name: token
        projected:
          defaultMode: 288
          sources:
          - serviceAccountToken:
              path: token
              expirationSeconds: 3600
          - configMap:
              name: kube-root-ca.crt
              items:
              - key: ca.crt
                path: ca.crt
          - downwardAPI:
              items:
              - path: namespace
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.namespace
      - name: pod
        downwardAPI:
          defaultMode: 288
          items:
          - path: fenced
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.annotations['onezone.dev/fenced']
      - name: tmp
        emptyDir:
          sizeLimit: 64Mi
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: DoNotSchedule
        nodeTaintsPolicy: Honor
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: opennebula
            app.kubernetes.io/instance: zone
            app.kubernetes.io/component: oned
  volumeClaimTemplates:
  - metadata:
      name: data
      labels:
        app.kubernetes.io/name: opennebula
        app.kubernetes.io/instance: zone
        app.kubernetes.io/component: oned
        app.kubernetes.io/part-of: opennebula
        app.kubernetes.io/managed-by: onezone-operator
        onezone.dev/zone: zone
      annotations:
        onezone.dev/zone-uuid: 7e1f2f5c-5a3f-4a0a-9c3e-0d8a5a0f3b11
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        argocd.argoproj.io/compare-options: IgnoreExtraneous
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
