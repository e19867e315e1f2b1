# Generated from the models of onezone-operator: change those, then `make crds`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: onezones.onezone.dev
spec:
  group: onezone.dev
  names:
    kind: OneZone
    listKind: OneZoneList
    plural: onezones
    singular: onezone
    shortNames:
    - oz
    categories:
    - opennebula
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        description: An OpenNebula front-end that survives the loss of its servers.
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Desired state of the zone.
            type: object
            x-kubernetes-validations:
            - message: 'replicas must be odd (1, 3, 5, 7 or 9): an even number of servers survives no
                more failures than one server less; set allowEven to use it anyway'
              rule: self.allowEven || self.replicas % 2 == 1
            - message: 'standby cannot be added to an existing zone: create a new OneZone'
              rule: '!has(self.standby) || has(oldSelf.standby)'
            - message: spec takes only one of standby and bootstrap
              rule: '!has(self.standby) || !has(self.bootstrap)'
            - message: the buckets of standby and archive need the same endpoint, region and Secrets or
                identity
              rule: '!has(self.standby) || !has(self.standby.storage.s3) || !has(self.archive) || !has(self.archive.storage.s3)
                || (has(self.standby.storage.s3.endpoint) ? has(self.archive.storage.s3.endpoint) && self.standby.storage.s3.endpoint
                == self.archive.storage.s3.endpoint : !(has(self.archive.storage.s3.endpoint))) && (has(self.standby.storage.s3.region)
                ? has(self.archive.storage.s3.region) && self.standby.storage.s3.region == self.archive.storage.s3.region
                : !(has(self.archive.storage.s3.region))) && (has(self.standby.storage.s3.credentialsSecretRef)
                && has(self.standby.storage.s3.credentialsSecretRef.name) ? has(self.archive.storage.s3.credentialsSecretRef)
                && has(self.archive.storage.s3.credentialsSecretRef.name) && self.standby.storage.s3.credentialsSecretRef.name
                == self.archive.storage.s3.credentialsSecretRef.name : !(has(self.archive.storage.s3.credentialsSecretRef)
                && has(self.archive.storage.s3.credentialsSecretRef.name))) && (has(self.standby.storage.s3.caSecretRef)
                && has(self.standby.storage.s3.caSecretRef.name) ? has(self.archive.storage.s3.caSecretRef)
                && has(self.archive.storage.s3.caSecretRef.name) && self.standby.storage.s3.caSecretRef.name
                == self.archive.storage.s3.caSecretRef.name : !(has(self.archive.storage.s3.caSecretRef)
                && has(self.archive.storage.s3.caSecretRef.name))) && (has(self.standby.storage.s3.caSecretRef)
                && has(self.standby.storage.s3.caSecretRef.key) ? has(self.archive.storage.s3.caSecretRef)
                && has(self.archive.storage.s3.caSecretRef.key) && self.standby.storage.s3.caSecretRef.key
                == self.archive.storage.s3.caSecretRef.key : !(has(self.archive.storage.s3.caSecretRef)
                && has(self.archive.storage.s3.caSecretRef.key))) && (has(self.standby.storage.s3.webIdentity)
                && has(self.standby.storage.s3.webIdentity.roleArn) ? has(self.archive.storage.s3.webIdentity)
                && has(self.archive.storage.s3.webIdentity.roleArn) && self.standby.storage.s3.webIdentity.roleArn
                == self.archive.storage.s3.webIdentity.roleArn : !(has(self.archive.storage.s3.webIdentity)
                && has(self.archive.storage.s3.webIdentity.roleArn))) && (has(self.standby.storage.s3.webIdentity)
                && has(self.standby.storage.s3.webIdentity.audience) ? has(self.archive.storage.s3.webIdentity)
                && has(self.archive.storage.s3.webIdentity.audience) && self.standby.storage.s3.webIdentity.audience
                == self.archive.storage.s3.webIdentity.audience : !(has(self.archive.storage.s3.webIdentity)
                && has(self.archive.storage.s3.webIdentity.audience))) && (has(self.standby.storage.s3.webIdentity)
                && has(self.standby.storage.s3.webIdentity.stsEndpoint) ? has(self.archive.storage.s3.webIdentity)
                && has(self.archive.storage.s3.webIdentity.stsEndpoint) && self.standby.storage.s3.webIdentity.stsEndpoint
                == self.archive.storage.s3.webIdentity.stsEndpoint : !(has(self.archive.storage.s3.webIdentity)
                && has(self.archive.storage.s3.webIdentity.stsEndpoint)))'
            properties:
              replicas:
                default: 3
                description: Number of servers. Three survive the loss of one, five of two.
                maximum: 9
                minimum: 1
                type: integer
              profile:
                type: string
                description: 'Production: delete finished VMs after 90 days, history after 365 and accounting
                  after 730, unless retention is set. Setting it restarts the servers one by one. Removing
                  it undoes nothing.'
                enum:
                - Production
              allowEven:
                default: false
                description: Allow an even number of servers.
                type: boolean
              image:
                maxLength: 512
                minLength: 1
                type: string
                description: Image of oned; the operator's default when absent.
              imagePullPolicy:
                default: IfNotPresent
                description: When the image is pulled.
                enum:
                - Always
                - IfNotPresent
                - Never
                type: string
              imagePullSecrets:
                description: Secrets to pull the image with.
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                items:
                  description: A Secret in the OneZone's namespace.
                  required:
                  - name
                  type: object
                  properties:
                    name:
                      description: Name of the Secret.
                      maxLength: 253
                      minLength: 1
                      type: string
              raft:
                description: Raft timeouts and log retention.
                type: object
                x-kubernetes-validations:
                - message: 'raft.electionTimeoutMs must be at least three times raft.heartbeatMs: one
                    lost heartbeat must not start an election'
                  rule: self.electionTimeoutMs >= 3 * self.heartbeatMs
                properties:
                  electionTimeoutMs:
                    default: 1000
                    description: Milliseconds without a heartbeat after which a follower stands for election.
                    maximum: 60000
                    minimum: 300
                    type: integer
                  heartbeatMs:
                    default: 150
                    description: Milliseconds between two heartbeats of the leader.
                    maximum: 10000
                    minimum: 50
                    type: integer
                  rpcTimeoutMs:
                    default: 1000
                    description: Timeout of one message to a peer, in milliseconds.
                    maximum: 60000
                    minimum: 100
                    type: integer
                  logRetention:
                    default: 250000
                    description: Entries kept in the log; a server that is further behind gets a snapshot.
                    maximum: 10000000
                    minimum: 1000
                    type: integer
                  logPurgeSeconds:
                    default: 60
                    description: Seconds between two purges of the log.
                    maximum: 86400
                    minimum: 1
                    type: integer
                  logPurgeLimit:
                    default: 100000
                    description: Entries that one purge deletes at most.
                    maximum: 10000000
                    minimum: 100
                    type: integer
                  autoTransfer:
                    default: true
                    description: Whether an impaired leader hands over to a fitter server.
                    type: boolean
                default:
                  electionTimeoutMs: 1000
                  heartbeatMs: 150
                  rpcTimeoutMs: 1000
                  logRetention: 250000
                  logPurgeSeconds: 60
                  logPurgeLimit: 100000
                  autoTransfer: true
              database:
                description: Where the tables are kept.
                type: object
                x-kubernetes-validations:
                - message: 'database.mysql and database.backend: mysql need each other'
                  rule: (has(self.backend) && self.backend == 'mysql') == has(self.mysql)
                properties:
                  backend:
                    default: sqlite
                    description: 'Kind of database. sqlite: embedded, one file on the server''s own volume.
                      mysql: that file, and a copy of its tables in MySQL or MariaDB.'
                    enum:
                    - sqlite
                    - mysql
                    type: string
                  mysql:
                    description: Where the copy is kept. A change restarts the servers one by one.
                    required:
                    - host
                    - passwordSecretRef
                    type: object
                    properties:
                      host:
                        description: DNS name or IP address. The chart's allowed.databases must list host:port.
                        maxLength: 253
                        pattern: ^[A-Za-z0-9:][A-Za-z0-9.:-]*$
                        type: string
                      port:
                        default: 3306
                        description: TCP port, which spec.networkPolicy lets the servers reach at any
                          address.
                        maximum: 65535
                        minimum: 1
                        type: integer
                      user:
                        default: oneadmin
                        description: User with all privileges on the schemas.
                        maxLength: 128
                        pattern: ^[A-Za-z0-9_][A-Za-z0-9_.@-]*$
                        type: string
                      passwordSecretRef:
                        description: Secret with the key password, which allowed.secrets must list. Its
                          content may change without a restart.
                        required:
                        - name
                        type: object
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                      caSecretRef:
                        description: Secret with the key ca.crt, likewise. MySQL must have TLS and a certificate
                          for host, from this CA or else from a public one.
                        required:
                        - name
                        type: object
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                      insecure:
                        default: false
                        description: Accept any certificate, or clear text, unless caSecretRef is set.
                          The network can then read the zone's tables.
                        type: boolean
                      schemaPrefix:
                        default: one
                        description: Each server creates the schema <schemaPrefix>_<namespace>_<pod>.
                          Clusters that share a MySQL server need different prefixes.
                        maxLength: 24
                        pattern: ^[a-z][a-z0-9_]*$
                        type: string
                default:
                  backend: sqlite
              retention:
                description: 'When old data is deleted. Absent: as the profile says, or else never. A
                  change restarts the servers one by one.'
                type: object
                properties:
                  doneVmDays:
                    default: 0
                    description: Terminated VMs.
                    maximum: 36500
                    minimum: 0
                    type: integer
                  historyDays:
                    default: 0
                    description: History records of VMs.
                    maximum: 36500
                    minimum: 0
                    type: integer
                  accountingDays:
                    default: 0
                    description: Accounting and showback records.
                    maximum: 36500
                    minimum: 0
                    type: integer
              audit:
                description: The audit trail, which is on with its defaults when absent. A change restarts
                  the servers one by one.
                type: object
                properties:
                  enabled:
                    default: true
                    description: Whether calls are recorded.
                    type: boolean
                  days:
                    default: 365
                    description: How long the database keeps a record. 0 sets no limit.
                    maximum: 36500
                    minimum: 0
                    type: integer
                  sizeMb:
                    default: 128
                    description: Size of all records. Beyond it, those who have the most lose their oldest.
                    maximum: 4096
                    minimum: 1
                    type: integer
              storage:
                description: The volume of each server.
                type: object
                properties:
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    default: 10Gi
                    description: Size of the volume. A larger size expands the volumes of running servers,
                      one at a time; a smaller one is refused.
                    maxLength: 32
                    minimum: 0
                    pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                    x-kubernetes-int-or-string: true
                  storageClassName:
                    maxLength: 253
                    type: string
                    description: StorageClass of the volume; the cluster's default when absent. When it
                      changes, servers keep their volumes until they are replaced (OneZoneTask ReplaceServer).
                  persistentVolumeClaimRetentionPolicy:
                    description: Whether volumes outlive their servers.
                    type: object
                    properties:
                      whenDeleted:
                        default: Retain
                        description: When the OneZone is deleted. Retain also keeps the zone's CA, keys
                          and login, and a new OneZone with the same name uses them again. With Delete,
                          the deletion waits for the operator. Backups stay in either case.
                        enum:
                        - Retain
                        - Delete
                        type: string
                      whenScaled:
                        default: Retain
                        description: When a server is removed because replicas was reduced.
                        enum:
                        - Retain
                        - Delete
                        type: string
                    default:
                      whenDeleted: Retain
                      whenScaled: Retain
                default:
                  size: 10Gi
                  persistentVolumeClaimRetentionPolicy:
                    whenDeleted: Retain
                    whenScaled: Retain
              endpoint:
                description: The Service that routes to the leader.
                type: object
                x-kubernetes-validations:
                - message: endpoint.nodePort needs endpoint.type NodePort or LoadBalancer
                  rule: '!has(self.nodePort) || self.type != ''ClusterIP'''
                - message: endpoint.metallb needs endpoint.type LoadBalancer
                  rule: '!has(self.metallb) || self.type == ''LoadBalancer'''
                - message: endpoint.loadBalancerIP needs endpoint.type LoadBalancer
                  rule: '!has(self.loadBalancerIP) || self.type == ''LoadBalancer'''
                - message: 'give the address once: endpoint.metallb.address or endpoint.loadBalancerIP'
                  rule: '!has(self.loadBalancerIP) || !has(self.metallb) || !has(self.metallb.address)'
                - message: endpoint.externalTrafficPolicy needs endpoint.type NodePort or LoadBalancer
                  rule: '!has(self.externalTrafficPolicy) || self.type != ''ClusterIP'''
                - message: endpoint.loadBalancerClass needs endpoint.type LoadBalancer
                  rule: '!has(self.loadBalancerClass) || self.type == ''LoadBalancer'''
                - message: endpoint.loadBalancerSourceRanges needs endpoint.type LoadBalancer
                  rule: '!has(self.loadBalancerSourceRanges) || self.type == ''LoadBalancer'''
                - message: two endpoint.ipFamilies must differ, and cannot be SingleStack
                  rule: '!has(self.ipFamilies) || size(self.ipFamilies) == 1 || self.ipFamilies[0] !=
                    self.ipFamilies[1] && (!has(self.ipFamilyPolicy) || self.ipFamilyPolicy != ''SingleStack'')'
                - message: 'MetalLB needs one address for each IP family: give endpoint.metallb.address
                    one with SingleStack, or two with RequireDualStack'
                  rule: '!has(self.metallb) || !has(self.metallb.address) || (has(self.ipFamilyPolicy)
                    ? self.ipFamilyPolicy == (self.metallb.address.contains('','') ? ''RequireDualStack''
                    : ''SingleStack'') : !has(self.ipFamilies) || size(self.ipFamilies) == 1 || self.metallb.address.contains('',''))'
                properties:
                  type:
                    default: ClusterIP
                    description: Type of the Service.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                  nodePort:
                    maximum: 65535
                    minimum: 1
                    type: integer
                    description: Port on every node; chosen by the cluster when absent.
                  loadBalancerIP:
                    maxLength: 45
                    type: string
                    description: 'Address to ask the cloud''s load balancer for (MetalLB: use metallb.address).'
                  loadBalancerClass:
                    maxLength: 317
                    pattern: ^([-a-z0-9.]+/)?[-A-Za-z0-9_.]+$
                    type: string
                    description: 'The load balancer''s implementation. The chart''s allowed.loadBalancerClasses
                      must list it. After a change, delete the Service: Kubernetes cannot change its class.'
                  loadBalancerSourceRanges:
                    maxItems: 64
                    type: array
                    description: Networks whose clients the load balancer admits, on all its ports; any
                      when absent.
                    x-kubernetes-list-type: atomic
                    items:
                      format: cidr
                      maxLength: 43
                      type: string
                  ipFamilies:
                    maxItems: 2
                    type: array
                    description: IP families of the Service; the pods' first when absent. After a change
                      of the first one, delete the Service.
                    x-kubernetes-list-type: atomic
                    items:
                      enum:
                      - IPv4
                      - IPv6
                      type: string
                  ipFamilyPolicy:
                    enum:
                    - SingleStack
                    - PreferDualStack
                    - RequireDualStack
                    type: string
                    description: 'Absent: RequireDualStack with two ipFamilies or two MetalLB addresses,
                      else SingleStack. Adding or removing a family restarts the servers one by one.'
                  metallb:
                    description: Settings for MetalLB.
                    type: object
                    properties:
                      address:
                        maxLength: 100
                        type: string
                        description: Address to pin, or two of them (IPv4,IPv6) separated by a comma.
                          Two need a dual-stack cluster.
                      pool:
                        maxLength: 253
                        type: string
                        description: IPAddressPool to take the address from.
                  externalTrafficPolicy:
                    enum:
                    - Cluster
                    - Local
                    type: string
                    description: 'Cluster: every node forwards to the leader. Local: only the leader''s
                      node takes traffic, so that the address moves with the leader and clients'' addresses
                      are kept. Absent: Local with metallb, else Cluster.'
                  annotations:
                    description: Annotations of the Service, for other load balancers.
                    maxProperties: 32
                    type: object
                    additionalProperties:
                      maxLength: 4096
                      type: string
                default:
                  type: ClusterIP
              tls:
                description: HTTPS for clients.
                type: object
                x-kubernetes-validations:
                - message: 'give the certificate''s source once: tls.secretRef or tls.issuerRef'
                  rule: '!has(self.secretRef) || !has(self.issuerRef)'
                properties:
                  enabled:
                    type: boolean
                    description: 'Has no effect: every zone serves HTTPS.'
                  allowHttp:
                    type: boolean
                    description: 'Has no effect: see proxies.'
                  proxies:
                    description: Addresses or prefixes of proxies that end TLS, and may call the servers
                      by plain HTTP. A change restarts the servers one by one.
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      maxLength: 49
                      pattern: ^[0-9a-fA-F.:]+(/[0-9]{1,3})?$
                      type: string
                  hstsMaxAgeSeconds:
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                    description: Send Strict-Transport-Security, so that browsers refuse plain HTTP to
                      the host name for this long. A change restarts the servers one by one.
                  secretRef:
                    description: 'Secret with tls.crt, tls.key and ca.crt that you create and renew. Absent,
                      and without issuerRef: the zone''s own CA issues the certificate.'
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                  issuerRef:
                    description: cert-manager's issuer of the certificate.
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the issuer.
                        maxLength: 253
                        minLength: 1
                        type: string
                      kind:
                        default: Issuer
                        description: Issuer, in the OneZone's namespace, or ClusterIssuer.
                        enum:
                        - Issuer
                        - ClusterIssuer
                        type: string
                  publicSecretRef:
                    description: Secret with tls.crt and tls.key of an additional certificate, such as
                      one from Let's Encrypt. Servers present it for its DNS names, and take up each renewal
                      without a restart.
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                  dnsNames:
                    description: DNS names in clients' URLs, in addition to those of the Services and
                      servers.
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      maxLength: 253
                      pattern: ^(\*\.)?[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                  ipAddresses:
                    description: IP addresses in clients' URLs, in addition to those of endpoint and of
                      the load balancer.
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      maxLength: 45
                      pattern: ^[0-9a-fA-F.:]+$
                      type: string
                  authorityOverlapSeconds:
                    default: 3600
                    description: 'When the zone''s own CA is rotated: seconds for clients to trust the
                      new CA, before servers use its certificates.'
                    maximum: 2592000
                    minimum: 0
                    type: integer
                default:
                  authorityOverlapSeconds: 3600
              console:
                description: The web console.
                type: object
                x-kubernetes-validations:
                - message: console.ingress needs console.enabled
                  rule: self.enabled || !has(self.ingress)
                properties:
                  enabled:
                    default: true
                    description: Serve the console, and create the Service <zone>-console. A change restarts
                      the servers one by one.
                    type: boolean
                  ingress:
                    description: Expose the console outside the cluster.
                    required:
                    - host
                    type: object
                    properties:
                      host:
                        description: DNS name in the browser's URL. The chart's allowed.ingressHosts must
                          list it.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                      className:
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                        description: IngressClass, which allowed.ingressClasses must list; the cluster's
                          default when absent.
                      tlsSecretRef:
                        description: 'Secret with the certificate for host, which allowed.secrets must
                          list. Absent: the ingress controller''s default certificate. The console is
                          never served over HTTP.'
                        required:
                        - name
                        type: object
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                      annotations:
                        description: Annotations of the Ingress. allowed.ingressAnnotations must list
                          each. Traefik's service.* annotations are also set on the console's Service.
                        maxProperties: 32
                        type: object
                        additionalProperties:
                          maxLength: 4096
                          type: string
                default:
                  enabled: true
              trustedProxies:
                description: Networks of the HTTP proxies, such as the ingress controller's pods, whose
                  X-Forwarded-For names the client. A client in them can claim any address. A change restarts
                  the servers one by one.
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
                items:
                  format: cidr
                  maxLength: 43
                  type: string
              ldap:
                description: Logins with the passwords and groups of an LDAP directory.
                required:
                - secretRef
                type: object
                properties:
                  secretRef:
                    description: 'A Secret with the key ldap_auth.conf and any CA files that it names.
                      The chart''s allowed.secrets must list it. Changes apply without a restart. The
                      directory must have TLS that these or the public CAs verify, unless the file says
                      ":encryption: false".'
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        type: string
                  createUsers:
                    default: true
                    description: Create a user at the first login. DEFAULT_AUTH in spec.config overrides
                      this.
                    type: boolean
                  ports:
                    default:
                    - 389
                    - 636
                    description: The directory's TCP ports, which spec.networkPolicy lets the servers
                      reach at any address.
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      maximum: 65535
                      minimum: 1
                      type: integer
              oidc:
                description: Single sign-on to the console by OpenID Connect.
                required:
                - issuer
                type: object
                properties:
                  issuer:
                    description: The provider's URL, exactly as in its tokens. allowed.oidcIssuers must
                      list it.
                    maxLength: 512
                    pattern: ^https://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[1-9][0-9]{0,4})?(/[A-Za-z0-9._~%/-]*)?$
                    type: string
                  clientId:
                    default: onezone
                    description: The name that the provider has for the console.
                    maxLength: 256
                    minLength: 1
                    pattern: ^[^"\\\x00-\x1f]+$
                    type: string
                  secretRef:
                    description: 'Secret with the key clientSecret, which allowed.secrets must list. Its
                      content may change without a restart. Absent: the client is public.'
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                  scopes:
                    maxLength: 256
                    minLength: 1
                    pattern: ^[^"\\\x00-\x1f]+$
                    type: string
                    description: Asked for in addition to openid, separated by blanks; "profile email"
                      when absent.
                  userClaim:
                    maxLength: 256
                    minLength: 1
                    pattern: ^[^"\\\x00-\x1f]+$
                    type: string
                    description: The claim with the name of a new user; preferred_username when absent.
                  groupsClaim:
                    maxLength: 256
                    pattern: ^[^"\\\x00-\x1f]*$
                    type: string
                    description: 'The claim with the values that OIDC_GROUP names in groups'' templates;
                      groups when absent. Empty: users'' groups are managed in the zone.'
                  requiredClaim:
                    maxLength: 1024
                    pattern: ^[A-Za-z0-9_][^="\\\x00-\x1f]*=[^"\\\x00-\x1f]*[^|"\\\x00-\x20\x85\xa0][^"\\\x00-\x1f]*$
                    type: string
                    description: Admits only users whose claim has a value, such as hd=example.org. A
                      vertical bar separates alternative values.
                  defaultGroup:
                    maxLength: 256
                    minLength: 1
                    pattern: ^[^"\\\x00-\x1f]+$
                    type: string
                    description: 'The group for users without such a value; never oneadmin. Absent: they
                      are refused.'
                  label:
                    maxLength: 256
                    minLength: 1
                    pattern: ^[^"\\\x00-\x1f]+$
                    type: string
                    description: Follows "Log in with" on the login page.
                  ports:
                    description: TCP ports that spec.networkPolicy lets the servers reach at any address,
                      in addition to the issuer's. For a provider in the cluster, give the port of its
                      pods.
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      maximum: 65535
                      minimum: 1
                      type: integer
              hooks:
                description: Scripts for hooks.
                type: object
                properties:
                  configMapRef:
                    description: A ConfigMap with one script for each key. The chart's allowed.configMaps
                      must list it.
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        type: string
              events:
                description: The ZeroMQ port of events.
                type: object
                properties:
                  enabled:
                    default: false
                    description: Publish them on port 2101, inside the cluster only. They carry no secrets,
                      but any pod can see all VMs' names, states and addresses, unless networkPolicy.eventsFrom
                      restricts the port. spec.fireEdge and spec.oneFlow open the port too.
                    type: boolean
                default:
                  enabled: false
              cloudMetrics:
                description: Export metrics of hosts, datastores and VMs; {} turns them on without a token.
                  A change restarts the servers one by one.
                type: object
                properties:
                  tokenSecretRef:
                    description: 'Secret whose key token holds the bearer token that scrapers must send.
                      allowed.secrets must list it. Its content may change without a restart. Absent:
                      no token is needed.'
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
              oneGate:
                description: Serve OneGate on port 5030, which CONTEXT/TOKEN needs.
                required:
                - endpoint
                type: object
                properties:
                  endpoint:
                    description: The URL that guests call. It must reach port 5030 of the zone's Service.
                    maxLength: 255
                    pattern: ^https?://[-A-Za-z0-9._:/\[\]]+$
                    type: string
                  nodePort:
                    maximum: 65535
                    minimum: 1
                    type: integer
                    description: A fixed node port, unless spec.endpoint.type is ClusterIP.
              federation:
                description: Be a master or a slave in a federation. Removing it closes the port, but
                  the zone stays a member until it leaves.
                type: object
                properties:
                  address:
                    maxLength: 255
                    pattern: ^([A-Za-z0-9][-A-Za-z0-9.]*|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$
                    type: string
                    description: 'host:port at which other zones reach port 2638 of the zone''s Service.
                      Absent: the Service''s name, which works only within the cluster. A change restarts
                      the servers one by one.'
                  nodePort:
                    maximum: 65535
                    minimum: 1
                    type: integer
                    description: A fixed node port, unless spec.endpoint.type is ClusterIP.
                  tokenSecretRef:
                    description: 'Join as a slave, with the Secret''s key token from ''onezone federation
                      invite''. The chart''s allowed.secrets must list it. oneadmin must have the same
                      password as in the master. A zone that has left or was expelled joins again when
                      the Secret gets a new token. A standby joins nothing: it has its primary''s place.'
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        type: string
                  keepAccounts:
                    default: false
                    description: When the zone joins, move the users and groups that only it has into
                      the federation. Without this, such a join is refused, and status.plan lists them.
                    type: boolean
                  ports:
                    default:
                    - 2638
                    description: The other zones' TCP ports, which spec.networkPolicy lets the servers
                      reach at any address.
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      maximum: 65535
                      minimum: 1
                      type: integer
              notifications:
                description: Report the zone's problems by mail, chat or webhook.
                type: object
                properties:
                  secretRef:
                    description: Secret with a receiver's URL in each key. The key heartbeat has a URL
                      that the zone requests once a minute. A change restarts nothing. allowed.secrets
                      must list it.
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                  ports:
                    description: TCP ports of receivers that spec.networkPolicy lets the servers reach
                      at any address, in addition to 443. By default, the mail ports 25, 465 and 587.
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      maximum: 65535
                      minimum: 1
                      type: integer
              outbound:
                description: How the servers reach marketplaces.
                type: object
                properties:
                  ports:
                    description: TCP ports of marketplaces that spec.networkPolicy lets the servers reach
                      at any address, in addition to 443.
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      maximum: 65535
                      minimum: 1
                      type: integer
                  proxy:
                    maxLength: 300
                    pattern: ^https?://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?/?$
                    type: string
                    description: URL of an HTTP proxy, without a password. The chart's allowed.proxies
                      must list it.
                  noProxy:
                    description: Hosts and domains that are reached directly, in addition to the cluster's
                      Services.
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      maxLength: 253
                      pattern: ^[A-Za-z0-9.:/-]+$
                      type: string
                  caSecretRef:
                    description: Secret whose key ca.crt holds CAs to trust in addition to the image's.
                      allowed.secrets must list it.
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
              networkPolicy:
                description: Who may reach the servers.
                type: object
                properties:
                  enabled:
                    default: false
                    description: Create the policies. On a running zone this cuts off clients that are
                      not allowed.
                    type: boolean
                  clientsFrom:
                    description: 'Who may call the API. Empty: everyone, with valid credentials. Calls
                      through a node port may come from the node''s address.'
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: Pods, selected by their labels and namespaces, or a block of addresses.
                      type: object
                      x-kubernetes-validations:
                      - message: a peer needs ipBlock alone, or podSelector and namespaceSelector or one
                          of them
                        rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                      properties:
                        podSelector:
                          description: 'Pods: of the OneZone''s namespace, or of those that namespaceSelector
                            selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        namespaceSelector:
                          description: 'Namespaces: all their pods, or those that podSelector selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        ipBlock:
                          description: Addresses.
                          required:
                          - cidr
                          type: object
                          properties:
                            cidr:
                              description: The network, 192.0.2.0/24 or 2001:db8::/64.
                              format: cidr
                              maxLength: 43
                              type: string
                            except:
                              description: Subnets that are excluded.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                format: cidr
                                maxLength: 43
                                type: string
                  consoleFrom:
                    description: Who may reach the console in addition to clientsFrom, such as the ingress
                      controller. The console shares the API's port.
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: Pods, selected by their labels and namespaces, or a block of addresses.
                      type: object
                      x-kubernetes-validations:
                      - message: a peer needs ipBlock alone, or podSelector and namespaceSelector or one
                          of them
                        rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                      properties:
                        podSelector:
                          description: 'Pods: of the OneZone''s namespace, or of those that namespaceSelector
                            selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        namespaceSelector:
                          description: 'Namespaces: all their pods, or those that podSelector selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        ipBlock:
                          description: Addresses.
                          required:
                          - cidr
                          type: object
                          properties:
                            cidr:
                              description: The network, 192.0.2.0/24 or 2001:db8::/64.
                              format: cidr
                              maxLength: 43
                              type: string
                            except:
                              description: Subnets that are excluded.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                format: cidr
                                maxLength: 43
                                type: string
                  metricsFrom:
                    description: 'Who may read metrics and status in addition to the operator, such as
                      Prometheus. Empty: nobody.'
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: Pods, selected by their labels and namespaces, or a block of addresses.
                      type: object
                      x-kubernetes-validations:
                      - message: a peer needs ipBlock alone, or podSelector and namespaceSelector or one
                          of them
                        rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                      properties:
                        podSelector:
                          description: 'Pods: of the OneZone''s namespace, or of those that namespaceSelector
                            selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        namespaceSelector:
                          description: 'Namespaces: all their pods, or those that podSelector selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        ipBlock:
                          description: Addresses.
                          required:
                          - cidr
                          type: object
                          properties:
                            cidr:
                              description: The network, 192.0.2.0/24 or 2001:db8::/64.
                              format: cidr
                              maxLength: 43
                              type: string
                            except:
                              description: Subnets that are excluded.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                format: cidr
                                maxLength: 43
                                type: string
                  eventsFrom:
                    description: 'Who may subscribe to events, if spec.events is enabled. Empty: nobody.'
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: Pods, selected by their labels and namespaces, or a block of addresses.
                      type: object
                      x-kubernetes-validations:
                      - message: a peer needs ipBlock alone, or podSelector and namespaceSelector or one
                          of them
                        rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                      properties:
                        podSelector:
                          description: 'Pods: of the OneZone''s namespace, or of those that namespaceSelector
                            selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        namespaceSelector:
                          description: 'Namespaces: all their pods, or those that podSelector selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        ipBlock:
                          description: Addresses.
                          required:
                          - cidr
                          type: object
                          properties:
                            cidr:
                              description: The network, 192.0.2.0/24 or 2001:db8::/64.
                              format: cidr
                              maxLength: 43
                              type: string
                            except:
                              description: Subnets that are excluded.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                format: cidr
                                maxLength: 43
                                type: string
                  oneGateFrom:
                    description: 'Who may call OneGate, if spec.oneGate is set: the guests'' networks.
                      Empty: everybody.'
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: Pods, selected by their labels and namespaces, or a block of addresses.
                      type: object
                      x-kubernetes-validations:
                      - message: a peer needs ipBlock alone, or podSelector and namespaceSelector or one
                          of them
                        rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                      properties:
                        podSelector:
                          description: 'Pods: of the OneZone''s namespace, or of those that namespaceSelector
                            selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        namespaceSelector:
                          description: 'Namespaces: all their pods, or those that podSelector selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        ipBlock:
                          description: Addresses.
                          required:
                          - cidr
                          type: object
                          properties:
                            cidr:
                              description: The network, 192.0.2.0/24 or 2001:db8::/64.
                              format: cidr
                              maxLength: 43
                              type: string
                            except:
                              description: Subnets that are excluded.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                format: cidr
                                maxLength: 43
                                type: string
                  federationFrom:
                    description: 'Who may reach the federation''s port, if spec.federation is set. Empty:
                      everybody, with a zone''s certificate or a token.'
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: Pods, selected by their labels and namespaces, or a block of addresses.
                      type: object
                      x-kubernetes-validations:
                      - message: a peer needs ipBlock alone, or podSelector and namespaceSelector or one
                          of them
                        rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                      properties:
                        podSelector:
                          description: 'Pods: of the OneZone''s namespace, or of those that namespaceSelector
                            selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        namespaceSelector:
                          description: 'Namespaces: all their pods, or those that podSelector selects.'
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        ipBlock:
                          description: Addresses.
                          required:
                          - cidr
                          type: object
                          properties:
                            cidr:
                              description: The network, 192.0.2.0/24 or 2001:db8::/64.
                              format: cidr
                              maxLength: 43
                              type: string
                            except:
                              description: Subnets that are excluded.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                format: cidr
                                maxLength: 43
                                type: string
                  hookPorts:
                    description: TCP ports that the scripts of spec.hooks may connect to, at any address.
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      maximum: 65535
                      minimum: 1
                      type: integer
                  operatorNamespace:
                    maxLength: 63
                    type: string
                    description: 'Namespace of the operator''s pods. Absent: the one that the operator
                      runs in.'
                default:
                  enabled: false
              resources:
                description: What a server requests and may use.
                type: object
                properties:
                  requests:
                    description: 'Reserved for the server. Absent: 100m CPU and 128Mi.'
                    type: object
                    properties:
                      cpu:
                        anyOf:
                        - type: integer
                        - type: string
                        maxLength: 32
                        minimum: 0
                        pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                        x-kubernetes-int-or-string: true
                        description: CPUs, such as 1 or 500m.
                      memory:
                        anyOf:
                        - type: integer
                        - type: string
                        maxLength: 32
                        minimum: 0
                        pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                        x-kubernetes-int-or-string: true
                        description: Memory, such as 256Mi or 1Gi.
                      ephemeral-storage:
                        anyOf:
                        - type: integer
                        - type: string
                        maxLength: 32
                        minimum: 0
                        pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                        x-kubernetes-int-or-string: true
                        description: Bytes of the node's disk.
                  limits:
                    description: 'Upper bounds. Absent: 1Gi of memory and no bound on CPU, whose throttling
                      would look like a lost leader.'
                    type: object
                    properties:
                      cpu:
                        anyOf:
                        - type: integer
                        - type: string
                        maxLength: 32
                        minimum: 0
                        pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                        x-kubernetes-int-or-string: true
                        description: CPUs, such as 1 or 500m.
                      memory:
                        anyOf:
                        - type: integer
                        - type: string
                        maxLength: 32
                        minimum: 0
                        pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                        x-kubernetes-int-or-string: true
                        description: Memory, such as 256Mi or 1Gi.
                      ephemeral-storage:
                        anyOf:
                        - type: integer
                        - type: string
                        maxLength: 32
                        minimum: 0
                        pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                        x-kubernetes-int-or-string: true
                        description: Bytes of the node's disk.
              jobs:
                description: Settings of new Jobs.
                type: object
                properties:
                  resources:
                    description: 'What a Job requests and may use. Absent: backups get the defaults below,
                      and checks get spec.resources.'
                    type: object
                    properties:
                      requests:
                        description: 'Reserved for the server. Absent: 100m CPU and 128Mi.'
                        type: object
                        properties:
                          cpu:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: CPUs, such as 1 or 500m.
                          memory:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Memory, such as 256Mi or 1Gi.
                          ephemeral-storage:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Bytes of the node's disk.
                      limits:
                        description: 'Upper bounds. Absent: 1Gi of memory and no bound on CPU, whose throttling
                          would look like a lost leader.'
                        type: object
                        properties:
                          cpu:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: CPUs, such as 1 or 500m.
                          memory:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Memory, such as 256Mi or 1Gi.
                          ephemeral-storage:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Bytes of the node's disk.
              labels:
                description: Labels of all the zone's objects, including pods. The chart's allowed.labels
                  must list them. A change restarts the servers one by one.
                maxProperties: 32
                type: object
                additionalProperties:
                  maxLength: 4096
                  type: string
              scheduling:
                description: Where the servers run.
                type: object
                properties:
                  spread:
                    default: Required
                    description: 'How servers are spread over nodes. Required: evenly (five servers on
                      three nodes are 2, 2, 1), and with no majority on one node or in one availability
                      zone if there are three. Preferred: evenly if possible. Off: no constraint.'
                    enum:
                    - Required
                    - Preferred
                    - 'Off'
                    type: string
                  topologyKey:
                    default: kubernetes.io/hostname
                    description: Node label that defines the failure domain, such as host name or availability
                      zone.
                    maxLength: 317
                    type: string
                  nodeSelector:
                    description: Labels that a node must have.
                    maxProperties: 32
                    type: object
                    additionalProperties:
                      maxLength: 4096
                      type: string
                  tolerations:
                    description: Taints that are tolerated.
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: A taint that the servers tolerate.
                      type: object
                      properties:
                        key:
                          maxLength: 253
                          type: string
                          description: Key of the taint; every key when absent.
                        operator:
                          enum:
                          - Exists
                          - Equal
                          type: string
                          description: Exists or Equal (the default).
                        value:
                          maxLength: 253
                          type: string
                          description: Value that Equal compares with.
                        effect:
                          enum:
                          - NoSchedule
                          - PreferNoSchedule
                          - NoExecute
                          type: string
                          description: Effect of the taint; every effect when absent.
                        tolerationSeconds:
                          minimum: 0
                          type: integer
                          description: Seconds that NoExecute is tolerated.
                  priorityClassName:
                    maxLength: 253
                    type: string
                    description: PriorityClass of the pods.
                  affinity:
                    description: Affinity to nodes and to other pods.
                    type: object
                    properties:
                      nodeAffinity:
                        description: Nodes for all pods of the zone.
                        type: object
                        properties:
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: What a node must match.
                            required:
                            - nodeSelectorTerms
                            type: object
                            properties:
                              nodeSelectorTerms:
                                description: The terms.
                                maxItems: 8
                                type: array
                                x-kubernetes-list-type: atomic
                                items:
                                  description: Conditions that a node must all meet.
                                  required:
                                  - matchExpressions
                                  type: object
                                  properties:
                                    matchExpressions:
                                      description: The conditions.
                                      maxItems: 8
                                      type: array
                                      x-kubernetes-list-type: atomic
                                      items:
                                        description: One condition on a node's labels.
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist have no values, and the other
                                            operators need some
                                          rule: (self.operator in ['Exists', 'DoesNotExist']) != (has(self.values)
                                            && size(self.values) > 0)
                                        - message: Gt and Lt need one value, a whole number
                                          rule: '!(self.operator in [''Gt'', ''Lt'']) || has(self.values)
                                            && size(self.values) == 1 && self.values[0].matches(''^[0-9]{1,18}$'')'
                                        properties:
                                          key:
                                            description: Key of the label. The chart's allowed.nodeLabels
                                              must list it.
                                            maxLength: 317
                                            minLength: 1
                                            type: string
                                          operator:
                                            description: How its value is compared.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            - Gt
                                            - Lt
                                            type: string
                                          values:
                                            description: Values to compare with.
                                            maxItems: 64
                                            type: array
                                            x-kubernetes-list-type: atomic
                                            items:
                                              maxLength: 63
                                              pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                              type: string
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: What a node should match.
                            maxItems: 8
                            type: array
                            x-kubernetes-list-type: atomic
                            items:
                              description: A preference for some nodes.
                              required:
                              - weight
                              - preference
                              type: object
                              properties:
                                weight:
                                  description: Added to the score of a node that matches.
                                  maximum: 100
                                  minimum: 1
                                  type: integer
                                preference:
                                  description: The nodes.
                                  required:
                                  - matchExpressions
                                  type: object
                                  properties:
                                    matchExpressions:
                                      description: The conditions.
                                      maxItems: 8
                                      type: array
                                      x-kubernetes-list-type: atomic
                                      items:
                                        description: One condition on a node's labels.
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: Exists and DoesNotExist have no values, and the other
                                            operators need some
                                          rule: (self.operator in ['Exists', 'DoesNotExist']) != (has(self.values)
                                            && size(self.values) > 0)
                                        - message: Gt and Lt need one value, a whole number
                                          rule: '!(self.operator in [''Gt'', ''Lt'']) || has(self.values)
                                            && size(self.values) == 1 && self.values[0].matches(''^[0-9]{1,18}$'')'
                                        properties:
                                          key:
                                            description: Key of the label. The chart's allowed.nodeLabels
                                              must list it.
                                            maxLength: 317
                                            minLength: 1
                                            type: string
                                          operator:
                                            description: How its value is compared.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            - Gt
                                            - Lt
                                            type: string
                                          values:
                                            description: Values to compare with.
                                            maxItems: 64
                                            type: array
                                            x-kubernetes-list-type: atomic
                                            items:
                                              maxLength: 63
                                              pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                              type: string
                      podAffinity:
                        description: Pods that the servers run close to.
                        type: object
                        properties:
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: Terms that must all be met.
                            maxItems: 8
                            type: array
                            x-kubernetes-list-type: atomic
                            items:
                              description: The failure domains in which some pods run.
                              required:
                              - labelSelector
                              - topologyKey
                              type: object
                              properties:
                                labelSelector:
                                  description: The pods.
                                  type: object
                                  properties:
                                    matchLabels:
                                      description: Labels with exactly these values.
                                      maxProperties: 32
                                      type: object
                                      additionalProperties:
                                        maxLength: 63
                                        pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                        type: string
                                    matchExpressions:
                                      description: Set-based conditions on labels.
                                      maxItems: 32
                                      type: array
                                      x-kubernetes-list-type: atomic
                                      items:
                                        description: One condition on labels.
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: In and NotIn need values, Exists and DoesNotExist have
                                            none
                                          rule: (self.operator == 'In' || self.operator == 'NotIn') ==
                                            (has(self.values) && size(self.values) > 0)
                                        properties:
                                          key:
                                            description: Key of the label.
                                            maxLength: 317
                                            minLength: 1
                                            type: string
                                          operator:
                                            description: How its value is compared.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            description: Values of In and NotIn.
                                            maxItems: 32
                                            type: array
                                            x-kubernetes-list-type: atomic
                                            items:
                                              maxLength: 63
                                              pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                              type: string
                                topologyKey:
                                  description: Node label that defines a failure domain. The chart's allowed.nodeLabels
                                    must list it.
                                  maxLength: 317
                                  minLength: 1
                                  type: string
                                namespaces:
                                  description: Namespaces of the pods; the zone's own when absent. The
                                    chart's allowed.affinityNamespaces must list the others.
                                  maxItems: 8
                                  type: array
                                  x-kubernetes-list-type: atomic
                                  items:
                                    maxLength: 63
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                    type: string
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: Terms that should be met.
                            maxItems: 8
                            type: array
                            x-kubernetes-list-type: atomic
                            items:
                              description: A preference concerning some pods.
                              required:
                              - weight
                              - podAffinityTerm
                              type: object
                              properties:
                                weight:
                                  description: Its weight in the score of a node.
                                  maximum: 100
                                  minimum: 1
                                  type: integer
                                podAffinityTerm:
                                  description: The pods.
                                  required:
                                  - labelSelector
                                  - topologyKey
                                  type: object
                                  properties:
                                    labelSelector:
                                      description: The pods.
                                      type: object
                                      properties:
                                        matchLabels:
                                          description: Labels with exactly these values.
                                          maxProperties: 32
                                          type: object
                                          additionalProperties:
                                            maxLength: 63
                                            pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                            type: string
                                        matchExpressions:
                                          description: Set-based conditions on labels.
                                          maxItems: 32
                                          type: array
                                          x-kubernetes-list-type: atomic
                                          items:
                                            description: One condition on labels.
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-validations:
                                            - message: In and NotIn need values, Exists and DoesNotExist
                                                have none
                                              rule: (self.operator == 'In' || self.operator == 'NotIn')
                                                == (has(self.values) && size(self.values) > 0)
                                            properties:
                                              key:
                                                description: Key of the label.
                                                maxLength: 317
                                                minLength: 1
                                                type: string
                                              operator:
                                                description: How its value is compared.
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                description: Values of In and NotIn.
                                                maxItems: 32
                                                type: array
                                                x-kubernetes-list-type: atomic
                                                items:
                                                  maxLength: 63
                                                  pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                                  type: string
                                    topologyKey:
                                      description: Node label that defines a failure domain. The chart's
                                        allowed.nodeLabels must list it.
                                      maxLength: 317
                                      minLength: 1
                                      type: string
                                    namespaces:
                                      description: Namespaces of the pods; the zone's own when absent.
                                        The chart's allowed.affinityNamespaces must list the others.
                                      maxItems: 8
                                      type: array
                                      x-kubernetes-list-type: atomic
                                      items:
                                        maxLength: 63
                                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                        type: string
                      podAntiAffinity:
                        description: Pods that the servers stay away from.
                        type: object
                        properties:
                          requiredDuringSchedulingIgnoredDuringExecution:
                            description: Terms that must all be met.
                            maxItems: 8
                            type: array
                            x-kubernetes-list-type: atomic
                            items:
                              description: The failure domains in which some pods run.
                              required:
                              - labelSelector
                              - topologyKey
                              type: object
                              properties:
                                labelSelector:
                                  description: The pods.
                                  type: object
                                  properties:
                                    matchLabels:
                                      description: Labels with exactly these values.
                                      maxProperties: 32
                                      type: object
                                      additionalProperties:
                                        maxLength: 63
                                        pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                        type: string
                                    matchExpressions:
                                      description: Set-based conditions on labels.
                                      maxItems: 32
                                      type: array
                                      x-kubernetes-list-type: atomic
                                      items:
                                        description: One condition on labels.
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: In and NotIn need values, Exists and DoesNotExist have
                                            none
                                          rule: (self.operator == 'In' || self.operator == 'NotIn') ==
                                            (has(self.values) && size(self.values) > 0)
                                        properties:
                                          key:
                                            description: Key of the label.
                                            maxLength: 317
                                            minLength: 1
                                            type: string
                                          operator:
                                            description: How its value is compared.
                                            enum:
                                            - In
                                            - NotIn
                                            - Exists
                                            - DoesNotExist
                                            type: string
                                          values:
                                            description: Values of In and NotIn.
                                            maxItems: 32
                                            type: array
                                            x-kubernetes-list-type: atomic
                                            items:
                                              maxLength: 63
                                              pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                              type: string
                                topologyKey:
                                  description: Node label that defines a failure domain. The chart's allowed.nodeLabels
                                    must list it.
                                  maxLength: 317
                                  minLength: 1
                                  type: string
                                namespaces:
                                  description: Namespaces of the pods; the zone's own when absent. The
                                    chart's allowed.affinityNamespaces must list the others.
                                  maxItems: 8
                                  type: array
                                  x-kubernetes-list-type: atomic
                                  items:
                                    maxLength: 63
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                    type: string
                          preferredDuringSchedulingIgnoredDuringExecution:
                            description: Terms that should be met.
                            maxItems: 8
                            type: array
                            x-kubernetes-list-type: atomic
                            items:
                              description: A preference concerning some pods.
                              required:
                              - weight
                              - podAffinityTerm
                              type: object
                              properties:
                                weight:
                                  description: Its weight in the score of a node.
                                  maximum: 100
                                  minimum: 1
                                  type: integer
                                podAffinityTerm:
                                  description: The pods.
                                  required:
                                  - labelSelector
                                  - topologyKey
                                  type: object
                                  properties:
                                    labelSelector:
                                      description: The pods.
                                      type: object
                                      properties:
                                        matchLabels:
                                          description: Labels with exactly these values.
                                          maxProperties: 32
                                          type: object
                                          additionalProperties:
                                            maxLength: 63
                                            pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                            type: string
                                        matchExpressions:
                                          description: Set-based conditions on labels.
                                          maxItems: 32
                                          type: array
                                          x-kubernetes-list-type: atomic
                                          items:
                                            description: One condition on labels.
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-validations:
                                            - message: In and NotIn need values, Exists and DoesNotExist
                                                have none
                                              rule: (self.operator == 'In' || self.operator == 'NotIn')
                                                == (has(self.values) && size(self.values) > 0)
                                            properties:
                                              key:
                                                description: Key of the label.
                                                maxLength: 317
                                                minLength: 1
                                                type: string
                                              operator:
                                                description: How its value is compared.
                                                enum:
                                                - In
                                                - NotIn
                                                - Exists
                                                - DoesNotExist
                                                type: string
                                              values:
                                                description: Values of In and NotIn.
                                                maxItems: 32
                                                type: array
                                                x-kubernetes-list-type: atomic
                                                items:
                                                  maxLength: 63
                                                  pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                                  type: string
                                    topologyKey:
                                      description: Node label that defines a failure domain. The chart's
                                        allowed.nodeLabels must list it.
                                      maxLength: 317
                                      minLength: 1
                                      type: string
                                    namespaces:
                                      description: Namespaces of the pods; the zone's own when absent.
                                        The chart's allowed.affinityNamespaces must list the others.
                                      maxItems: 8
                                      type: array
                                      x-kubernetes-list-type: atomic
                                      items:
                                        maxLength: 63
                                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                        type: string
                  topologySpreadConstraints:
                    description: Constraints on the servers, in addition to that of spread.
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: A topology spread constraint of the servers.
                      required:
                      - topologyKey
                      type: object
                      x-kubernetes-validations:
                      - message: 'minDomains needs whenUnsatisfiable: DoNotSchedule'
                        rule: '!has(self.minDomains) || !has(self.whenUnsatisfiable) || self.whenUnsatisfiable
                          == ''DoNotSchedule'''
                      properties:
                        maxSkew:
                          description: 'Greatest difference between the numbers of pods in two domains.
                            Default: 1.'
                          maximum: 1000
                          minimum: 1
                          type: integer
                        topologyKey:
                          description: Node label that defines a failure domain. The chart's allowed.nodeLabels
                            must list it.
                          maxLength: 317
                          minLength: 1
                          type: string
                        whenUnsatisfiable:
                          description: 'Whether it is a requirement or a preference. Default: DoNotSchedule.'
                          enum:
                          - DoNotSchedule
                          - ScheduleAnyway
                          type: string
                        labelSelector:
                          description: The pods that are counted; the zone's servers when absent.
                          type: object
                          properties:
                            matchLabels:
                              description: Labels with exactly these values.
                              maxProperties: 32
                              type: object
                              additionalProperties:
                                maxLength: 63
                                pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                type: string
                            matchExpressions:
                              description: Set-based conditions on labels.
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              items:
                                description: One condition on labels.
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-validations:
                                - message: In and NotIn need values, Exists and DoesNotExist have none
                                  rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                                    && size(self.values) > 0)
                                properties:
                                  key:
                                    description: Key of the label.
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    description: How its value is compared.
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    description: Values of In and NotIn.
                                    maxItems: 32
                                    type: array
                                    x-kubernetes-list-type: atomic
                                    items:
                                      maxLength: 63
                                      pattern: ^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$
                                      type: string
                        minDomains:
                          maximum: 1000
                          minimum: 1
                          type: integer
                          description: Number of domains that must exist.
                        nodeAffinityPolicy:
                          enum:
                          - Honor
                          - Ignore
                          type: string
                          description: Whether nodes that nodeSelector and nodeAffinity exclude are left
                            out; Honor by default.
                        nodeTaintsPolicy:
                          description: 'Whether tainted nodes are left out. With Ignore, a drained node
                            may keep its server from running elsewhere. Default: Honor.'
                          enum:
                          - Honor
                          - Ignore
                          type: string
                default:
                  spread: Required
                  topologyKey: kubernetes.io/hostname
              pods:
                description: Labels, annotations, variables, volumes, DNS and the user of all pods. A
                  change restarts the servers one by one.
                type: object
                x-kubernetes-validations:
                - message: dnsPolicy None needs dnsConfig.nameservers, and the cluster's domain (usually
                    cluster.local) in dnsConfig.searches
                  rule: '!has(self.dnsPolicy) || self.dnsPolicy != ''None'' || has(self.dnsConfig) &&
                    has(self.dnsConfig.nameservers) && size(self.dnsConfig.nameservers) > 0 && has(self.dnsConfig.searches)
                    && size(self.dnsConfig.searches) > 0'
                properties:
                  labels:
                    description: Labels. The chart's allowed.podLabels must list them.
                    maxProperties: 32
                    type: object
                    additionalProperties:
                      maxLength: 4096
                      type: string
                  annotations:
                    description: Annotations. The chart's allowed.podAnnotations must list them.
                    maxProperties: 32
                    type: object
                    additionalProperties:
                      maxLength: 4096
                      type: string
                  serviceAccountAnnotations:
                    description: Annotations of the zone's ServiceAccount, such as a cloud's workload
                      identity. The chart's allowed.serviceAccountAnnotations must list them.
                    maxProperties: 32
                    type: object
                    additionalProperties:
                      maxLength: 4096
                      type: string
                  env:
                    description: Environment variables. Those that configure the servers or load code
                      are refused.
                    maxItems: 32
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    items:
                      description: An environment variable.
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: give only one of value and valueFrom
                        rule: '!has(self.value) || !has(self.valueFrom)'
                      properties:
                        name:
                          description: Its name. The chart's allowed.environment must list it.
                          maxLength: 128
                          pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                          type: string
                        value:
                          maxLength: 4096
                          pattern: ^[^\x00]*$
                          type: string
                          description: Its value.
                        valueFrom:
                          description: Where its value is read when a container starts.
                          type: object
                          x-kubernetes-validations:
                          - message: valueFrom needs one of secretKeyRef, configMapKeyRef and fieldRef
                            rule: '[has(self.secretKeyRef), has(self.configMapKeyRef), has(self.fieldRef)].exists_one(it,
                              it)'
                          properties:
                            secretKeyRef:
                              description: A Secret that the chart's allowed.secrets lists.
                              required:
                              - name
                              - key
                              type: object
                              properties:
                                name:
                                  description: Name of the object.
                                  maxLength: 253
                                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                  type: string
                                key:
                                  description: The key.
                                  maxLength: 253
                                  pattern: ^\.?[-A-Za-z0-9_][-A-Za-z0-9_.]*$
                                  type: string
                                optional:
                                  type: boolean
                                  description: Start the pod even if it is missing.
                            configMapKeyRef:
                              description: A ConfigMap that the chart's allowed.configMaps lists.
                              required:
                              - name
                              - key
                              type: object
                              properties:
                                name:
                                  description: Name of the object.
                                  maxLength: 253
                                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                  type: string
                                key:
                                  description: The key.
                                  maxLength: 253
                                  pattern: ^\.?[-A-Za-z0-9_][-A-Za-z0-9_.]*$
                                  type: string
                                optional:
                                  type: boolean
                                  description: Start the pod even if it is missing.
                            fieldRef:
                              description: A field of the pod.
                              required:
                              - fieldPath
                              type: object
                              properties:
                                fieldPath:
                                  description: Path of the field.
                                  enum:
                                  - metadata.name
                                  - metadata.namespace
                                  - metadata.uid
                                  - spec.nodeName
                                  - spec.serviceAccountName
                                  - status.hostIP
                                  - status.podIP
                                  type: string
                  volumes:
                    description: Volumes, which every container mounts.
                    maxItems: 32
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    items:
                      description: A volume, and where containers mount it.
                      required:
                      - name
                      - mountPath
                      type: object
                      x-kubernetes-validations:
                      - message: a volume needs one of configMap, secret, persistentVolumeClaim and emptyDir;
                          other types, such as hostPath and projected, are not allowed
                        rule: '[has(self.configMap), has(self.secret), has(self.persistentVolumeClaim),
                          has(self.emptyDir)].exists_one(it, it)'
                      - message: mountPath must be a directory below /mnt, such as /mnt/scripts
                        rule: self.mountPath.matches('^/mnt(/[A-Za-z0-9_][-A-Za-z0-9_.]*)+$')
                      properties:
                        name:
                          description: Its name. In the pod, it has the prefix extra-.
                          maxLength: 57
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        mountPath:
                          description: A directory below /mnt.
                          maxLength: 200
                          pattern: ^/mnt(/[A-Za-z0-9_][-A-Za-z0-9_.]*)+$
                          type: string
                        readOnly:
                          description: 'Mount it read-only. Default: false.'
                          type: boolean
                        configMap:
                          description: A ConfigMap.
                          required:
                          - name
                          type: object
                          properties:
                            name:
                              description: Name of the ConfigMap. The chart's allowed.configMaps must
                                list it.
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                            optional:
                              type: boolean
                              description: Start the pod even if it is missing.
                        secret:
                          description: A Secret.
                          required:
                          - secretName
                          type: object
                          properties:
                            secretName:
                              description: Name of the Secret. The chart's allowed.secrets must list it.
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                            optional:
                              type: boolean
                              description: Start the pod even if it is missing.
                        persistentVolumeClaim:
                          description: A PVC. Pods on several nodes mount it, so it must be ReadWriteMany
                            or ReadOnlyMany.
                          required:
                          - claimName
                          type: object
                          properties:
                            claimName:
                              description: Name of the PVC. The chart's allowed.persistentVolumeClaims
                                must list it.
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                        emptyDir:
                          description: An empty directory.
                          type: object
                          properties:
                            sizeLimit:
                              anyOf:
                              - type: integer
                              - type: string
                              description: 'The pod is evicted if it stores more. Default: 64Mi.'
                              maxLength: 32
                              minimum: 0
                              pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                              x-kubernetes-int-or-string: true
                  hostAliases:
                    description: Additions to /etc/hosts, such as hypervisors that no DNS knows.
                    maxItems: 1024
                    type: array
                    x-kubernetes-list-map-keys:
                    - ip
                    x-kubernetes-list-type: map
                    items:
                      description: A line of /etc/hosts.
                      required:
                      - ip
                      - hostnames
                      type: object
                      properties:
                        ip:
                          description: The IP address.
                          maxLength: 45
                          pattern: ^[0-9A-Fa-f:.]+$
                          type: string
                        hostnames:
                          description: Its names. The chart's allowed.hostAliases must list each as name=address.
                          maxItems: 8
                          type: array
                          x-kubernetes-list-type: atomic
                          items:
                            maxLength: 253
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                  dnsConfig:
                    description: Additions to /etc/resolv.conf.
                    type: object
                    properties:
                      nameservers:
                        description: Addresses of name servers. The chart's allowed.nameservers must list
                          them. Unless dnsPolicy is None, they are asked only if the cluster's DNS does
                          not answer.
                        maxItems: 3
                        type: array
                        x-kubernetes-list-type: atomic
                        items:
                          maxLength: 45
                          pattern: ^[0-9A-Fa-f:.]+$
                          type: string
                      searches:
                        description: Domains that complete short names. The chart's allowed.searchDomains
                          must list them.
                        maxItems: 8
                        type: array
                        x-kubernetes-list-type: atomic
                        items:
                          maxLength: 253
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*\.?$
                          type: string
                      options:
                        description: Options of the resolver.
                        maxItems: 16
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                        items:
                          description: An option of the resolver.
                          required:
                          - name
                          type: object
                          properties:
                            name:
                              description: Its name, such as ndots.
                              maxLength: 32
                              pattern: ^[-a-z0-9]+$
                              type: string
                            value:
                              maxLength: 32
                              pattern: ^[-a-z0-9]+$
                              type: string
                              description: Its value.
                  dnsPolicy:
                    enum:
                    - ClusterFirst
                    - None
                    type: string
                    description: 'None: use only dnsConfig, whose name servers must also resolve the cluster''s
                      names. Absent: ClusterFirst.'
                  runAsUser:
                    maximum: 2147483647
                    minimum: 1
                    type: integer
                    description: 'User ID, and the group that owns the volumes (fsGroup). Absent: 10001,
                      or none with the chart''s value platformAssignsUsers.'
                  runAsGroup:
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                    description: 'Group ID. Absent: the user ID.'
              updateStrategy:
                description: How and when running servers are changed.
                type: object
                properties:
                  leader:
                    default: Auto
                    description: 'Auto: the leader transfers leadership and is replaced last. Manual:
                      its replacement waits for approval by the annotation onezone.dev/approve-leader,
                      or until another server leads.'
                    enum:
                    - Auto
                    - Manual
                    type: string
                  maintenanceWindows:
                    description: When changes of image, resources and configuration reach running servers;
                      at any time when absent.
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: A time in which running servers may be replaced.
                      required:
                      - schedule
                      type: object
                      properties:
                        schedule:
                          description: 'When it opens, as a cron expression of five fields: minute, hour,
                            day of month, month, day of week. 0 2 * * SAT is every Saturday at two.'
                          maxLength: 100
                          minLength: 9
                          type: string
                        durationMinutes:
                          description: 'Minutes that it stays open. A replacement that has started is
                            finished. Default: 60.'
                          maximum: 10080
                          minimum: 5
                          type: integer
                        timeZone:
                          description: 'Time zone of the schedule, such as Europe/Berlin. Default: UTC.'
                          maxLength: 64
                          minLength: 1
                          type: string
                  holdLevel:
                    type: boolean
                    description: 'true: after an upgrade the zone keeps its level, so that its servers
                      can be downgraded; features of the new level are not available. false: the level
                      rises once all servers support the next one. Absent: the operator does not change
                      the hold.'
                default:
                  leader: Auto
              fireEdge:
                description: 'Run FireEdge behind the Service <zone>-fireedge. It needs events: unless
                  they are on already, setting it restarts the servers one by one.'
                required:
                - image
                type: object
                properties:
                  image:
                    description: An image whose entrypoint starts the program. The chart's allowed.images
                      must list it.
                    maxLength: 512
                    minLength: 1
                    type: string
                  settings:
                    description: Further settings of its file in /etc/one, by name and without a leading
                      colon. The operator sets the addresses. A change restarts it.
                    maxProperties: 64
                    type: object
                    additionalProperties:
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  resources:
                    description: What each of its pods requests and may use.
                    type: object
                    properties:
                      requests:
                        description: 'Reserved for the server. Absent: 100m CPU and 128Mi.'
                        type: object
                        properties:
                          cpu:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: CPUs, such as 1 or 500m.
                          memory:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Memory, such as 256Mi or 1Gi.
                          ephemeral-storage:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Bytes of the node's disk.
                      limits:
                        description: 'Upper bounds. Absent: 1Gi of memory and no bound on CPU, whose throttling
                          would look like a lost leader.'
                        type: object
                        properties:
                          cpu:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: CPUs, such as 1 or 500m.
                          memory:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Memory, such as 256Mi or 1Gi.
                          ephemeral-storage:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Bytes of the node's disk.
                  replicas:
                    default: 2
                    description: Number of pods. Each keeps its own sessions.
                    maximum: 16
                    minimum: 1
                    type: integer
              oneFlow:
                description: Run one OneFlow behind the Service <zone>-oneflow. It needs events, too.
                required:
                - image
                type: object
                properties:
                  image:
                    description: An image whose entrypoint starts the program. The chart's allowed.images
                      must list it.
                    maxLength: 512
                    minLength: 1
                    type: string
                  settings:
                    description: Further settings of its file in /etc/one, by name and without a leading
                      colon. The operator sets the addresses. A change restarts it.
                    maxProperties: 64
                    type: object
                    additionalProperties:
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  resources:
                    description: What each of its pods requests and may use.
                    type: object
                    properties:
                      requests:
                        description: 'Reserved for the server. Absent: 100m CPU and 128Mi.'
                        type: object
                        properties:
                          cpu:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: CPUs, such as 1 or 500m.
                          memory:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Memory, such as 256Mi or 1Gi.
                          ephemeral-storage:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Bytes of the node's disk.
                      limits:
                        description: 'Upper bounds. Absent: 1Gi of memory and no bound on CPU, whose throttling
                          would look like a lost leader.'
                        type: object
                        properties:
                          cpu:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: CPUs, such as 1 or 500m.
                          memory:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Memory, such as 256Mi or 1Gi.
                          ephemeral-storage:
                            anyOf:
                            - type: integer
                            - type: string
                            maxLength: 32
                            minimum: 0
                            pattern: ^[0-9]+(\.[0-9]+)?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            description: Bytes of the node's disk.
              serverAdminSecretRef:
                description: Secret whose key sunstone_auth holds serveradmin:<password>, for fireEdge
                  and oneFlow. It is needed only if that password was changed or imported.
                required:
                - name
                type: object
                properties:
                  name:
                    description: Name of the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
              backup:
                description: 'When backups are taken, and where they are stored. Absent: every night,
                  into a PVC.'
                type: object
                properties:
                  schedule:
                    maxLength: 100
                    pattern: ^\s*(\S+\s+){4}\S+\s*$
                    type: string
                    description: 'When backups are taken, as a cron expression of five fields. If scheduled
                      times were missed, or the zone has no scheduled backup yet, one is taken at once.
                      Absent: at 02:00. Set suspend for only the OneZoneBackups that you create.'
                  timeZone:
                    default: UTC
                    description: Time zone of the schedule, such as Europe/Madrid.
                    maxLength: 64
                    minLength: 1
                    type: string
                  storage:
                    description: 'Where backups are stored. Absent: in the PVC onezone-<zone>-backups.'
                    type: object
                    x-kubernetes-validations:
                    - message: storage needs one of volume and s3
                      rule: has(self.volume) != has(self.s3)
                    properties:
                      volume:
                        description: PersistentVolumeClaim (PVC) to store backups in.
                        required:
                        - claimName
                        type: object
                        properties:
                          claimName:
                            description: Name of the PVC. The operator creates only the default one, and
                              deletes none.
                            maxLength: 253
                            minLength: 1
                            type: string
                          path:
                            default: ''
                            description: Folder in the PVC; each zone gets a subfolder.
                            maxLength: 256
                            pattern: ^[A-Za-z0-9._~/-]*$
                            type: string
                      s3:
                        description: S3 bucket to store backups in.
                        required:
                        - bucket
                        type: object
                        x-kubernetes-validations:
                        - message: s3 needs one of credentialsSecretRef and webIdentity
                          rule: has(self.credentialsSecretRef) != has(self.webIdentity)
                        properties:
                          bucket:
                            description: Name of the bucket, which must exist.
                            maxLength: 63
                            minLength: 3
                            pattern: ^[a-z0-9.-]+$
                            type: string
                          prefix:
                            default: ''
                            description: Prefix of the object names; each zone gets a subfolder.
                            maxLength: 256
                            pattern: ^[A-Za-z0-9._~/-]*$
                            type: string
                          endpoint:
                            maxLength: 512
                            pattern: ^https?://.+$
                            type: string
                            description: URL of the store; Amazon's when absent.
                          region:
                            maxLength: 63
                            type: string
                            description: Region of the bucket.
                          credentialsSecretRef:
                            description: Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                            required:
                            - name
                            type: object
                            properties:
                              name:
                                description: Name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                          webIdentity:
                            description: Use the ServiceAccount's identity instead of keys.
                            type: object
                            properties:
                              roleArn:
                                maxLength: 2048
                                pattern: ^arn:[A-Za-z0-9:+=,.@_/-]+$
                                type: string
                                description: 'The role to assume. The chart''s allowed.roles must list
                                  it. Absent: a webhook injects the token, AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE,
                                  as on EKS.'
                              audience:
                                default: sts.amazonaws.com
                                description: Audience of the token for roleArn. The chart's allowed.tokenAudiences
                                  must list it.
                                maxLength: 253
                                minLength: 1
                                type: string
                              stsEndpoint:
                                maxLength: 512
                                pattern: ^https?://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~/-]*)?$
                                type: string
                                description: 'URL of the token service. Absent: the store''s endpoint,
                                  or else Amazon''s service in the bucket''s region. The chart''s allowed.tokenServices
                                  must list it.'
                          caSecretRef:
                            description: CA certificate of the store and its token service; the CAs of
                              the image when absent.
                            required:
                            - name
                            type: object
                            properties:
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                type: string
                              key:
                                default: ca.crt
                                description: Key in the Secret.
                                maxLength: 253
                                minLength: 1
                                type: string
                  retention:
                    description: Which scheduled backups are kept.
                    type: object
                    properties:
                      last:
                        default: 7
                        description: Number of most recent backups to keep.
                        maximum: 1000
                        minimum: 1
                        type: integer
                      daily:
                        default: 0
                        description: Number of days for which the newest backup is kept.
                        maximum: 366
                        minimum: 0
                        type: integer
                      weekly:
                        default: 0
                        description: Number of weeks for which the newest backup is kept.
                        maximum: 520
                        minimum: 0
                        type: integer
                    default:
                      last: 7
                      daily: 0
                      weekly: 0
                  verify:
                    default: true
                    description: Verify each backup by starting a server on it.
                    type: boolean
                  suspend:
                    default: false
                    description: Suspend scheduled backups, and the deletion of old ones.
                    type: boolean
              sealing:
                description: 'Your own key for sealed backups. Absent: the operator creates one, in the
                  Secret onezone-<zone>-sealing.'
                required:
                - secretRef
                type: object
                properties:
                  secretRef:
                    description: Secret with the key sealing_key, which cannot read backups. The chart's
                      allowed.secrets must list the Secret.
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
              archive:
                description: Archive the log continuously, for a restore to a point in time.
                required:
                - storage
                type: object
                x-kubernetes-validations:
                - message: archive.storage.volume.path cannot contain ..
                  rule: '!has(self.storage.volume) || !self.storage.volume.path.contains(''..'')'
                properties:
                  storage:
                    description: Where it is stored, in the folder <zone>/archive. All servers mount a
                      PVC, so it must be ReadWriteMany unless the zone has one server.
                    type: object
                    x-kubernetes-validations:
                    - message: storage needs one of volume and s3
                      rule: has(self.volume) != has(self.s3)
                    properties:
                      volume:
                        description: PersistentVolumeClaim (PVC) to store backups in.
                        required:
                        - claimName
                        type: object
                        properties:
                          claimName:
                            description: Name of the PVC. The operator creates only the default one, and
                              deletes none.
                            maxLength: 253
                            minLength: 1
                            type: string
                          path:
                            default: ''
                            description: Folder in the PVC; each zone gets a subfolder.
                            maxLength: 256
                            pattern: ^[A-Za-z0-9._~/-]*$
                            type: string
                      s3:
                        description: S3 bucket to store backups in.
                        required:
                        - bucket
                        type: object
                        x-kubernetes-validations:
                        - message: s3 needs one of credentialsSecretRef and webIdentity
                          rule: has(self.credentialsSecretRef) != has(self.webIdentity)
                        properties:
                          bucket:
                            description: Name of the bucket, which must exist.
                            maxLength: 63
                            minLength: 3
                            pattern: ^[a-z0-9.-]+$
                            type: string
                          prefix:
                            default: ''
                            description: Prefix of the object names; each zone gets a subfolder.
                            maxLength: 256
                            pattern: ^[A-Za-z0-9._~/-]*$
                            type: string
                          endpoint:
                            maxLength: 512
                            pattern: ^https?://.+$
                            type: string
                            description: URL of the store; Amazon's when absent.
                          region:
                            maxLength: 63
                            type: string
                            description: Region of the bucket.
                          credentialsSecretRef:
                            description: Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                            required:
                            - name
                            type: object
                            properties:
                              name:
                                description: Name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                          webIdentity:
                            description: Use the ServiceAccount's identity instead of keys.
                            type: object
                            properties:
                              roleArn:
                                maxLength: 2048
                                pattern: ^arn:[A-Za-z0-9:+=,.@_/-]+$
                                type: string
                                description: 'The role to assume. The chart''s allowed.roles must list
                                  it. Absent: a webhook injects the token, AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE,
                                  as on EKS.'
                              audience:
                                default: sts.amazonaws.com
                                description: Audience of the token for roleArn. The chart's allowed.tokenAudiences
                                  must list it.
                                maxLength: 253
                                minLength: 1
                                type: string
                              stsEndpoint:
                                maxLength: 512
                                pattern: ^https?://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~/-]*)?$
                                type: string
                                description: 'URL of the token service. Absent: the store''s endpoint,
                                  or else Amazon''s service in the bucket''s region. The chart''s allowed.tokenServices
                                  must list it.'
                          caSecretRef:
                            description: CA certificate of the store and its token service; the CAs of
                              the image when absent.
                            required:
                            - name
                            type: object
                            properties:
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                type: string
                              key:
                                default: ca.crt
                                description: Key in the Secret.
                                maxLength: 253
                                minLength: 1
                                type: string
                  intervalSeconds:
                    default: 10
                    description: Time between uploads of the log.
                    maximum: 30
                    minimum: 1
                    type: integer
                  baseIntervalHours:
                    default: 24
                    description: Time between base snapshots. A restore replays the log from the last
                      one.
                    maximum: 8784
                    minimum: 1
                    type: integer
                  retentionDays:
                    default: 7
                    description: For how long every point in time stays recoverable.
                    maximum: 3660
                    minimum: 1
                    type: integer
                  backlog:
                    default: 500000
                    description: Log entries that each server keeps while the archive cannot be reached.
                      With more than this and raft.logRetention, the archive gets a gap.
                    maximum: 100000000
                    minimum: 0
                    type: integer
                  encrypted:
                    type: boolean
                    description: 'Has no effect once an upgrade is complete: the archive is always sealed.'
              standby:
                description: Create the zone as a standby of another one. Remove it after the promotion,
                  which restarts the servers one by one.
                required:
                - zoneName
                - storage
                type: object
                x-kubernetes-validations:
                - message: standby.storage.volume.path cannot contain ..
                  rule: '!has(self.storage.volume) || !self.storage.volume.path.contains(''..'')'
                properties:
                  zoneName:
                    description: Name of the primary's OneZone, which may be in another cluster.
                    maxLength: 63
                    pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                    type: string
                  storage:
                    description: The primary's spec.archive.storage, as this cluster reaches it. It is
                      only read. All servers mount a PVC, so it must be ReadWriteMany or ReadOnlyMany
                      unless the zone has one server.
                    type: object
                    x-kubernetes-validations:
                    - message: storage needs one of volume and s3
                      rule: has(self.volume) != has(self.s3)
                    properties:
                      volume:
                        description: PersistentVolumeClaim (PVC) to store backups in.
                        required:
                        - claimName
                        type: object
                        properties:
                          claimName:
                            description: Name of the PVC. The operator creates only the default one, and
                              deletes none.
                            maxLength: 253
                            minLength: 1
                            type: string
                          path:
                            default: ''
                            description: Folder in the PVC; each zone gets a subfolder.
                            maxLength: 256
                            pattern: ^[A-Za-z0-9._~/-]*$
                            type: string
                      s3:
                        description: S3 bucket to store backups in.
                        required:
                        - bucket
                        type: object
                        x-kubernetes-validations:
                        - message: s3 needs one of credentialsSecretRef and webIdentity
                          rule: has(self.credentialsSecretRef) != has(self.webIdentity)
                        properties:
                          bucket:
                            description: Name of the bucket, which must exist.
                            maxLength: 63
                            minLength: 3
                            pattern: ^[a-z0-9.-]+$
                            type: string
                          prefix:
                            default: ''
                            description: Prefix of the object names; each zone gets a subfolder.
                            maxLength: 256
                            pattern: ^[A-Za-z0-9._~/-]*$
                            type: string
                          endpoint:
                            maxLength: 512
                            pattern: ^https?://.+$
                            type: string
                            description: URL of the store; Amazon's when absent.
                          region:
                            maxLength: 63
                            type: string
                            description: Region of the bucket.
                          credentialsSecretRef:
                            description: Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                            required:
                            - name
                            type: object
                            properties:
                              name:
                                description: Name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                          webIdentity:
                            description: Use the ServiceAccount's identity instead of keys.
                            type: object
                            properties:
                              roleArn:
                                maxLength: 2048
                                pattern: ^arn:[A-Za-z0-9:+=,.@_/-]+$
                                type: string
                                description: 'The role to assume. The chart''s allowed.roles must list
                                  it. Absent: a webhook injects the token, AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE,
                                  as on EKS.'
                              audience:
                                default: sts.amazonaws.com
                                description: Audience of the token for roleArn. The chart's allowed.tokenAudiences
                                  must list it.
                                maxLength: 253
                                minLength: 1
                                type: string
                              stsEndpoint:
                                maxLength: 512
                                pattern: ^https?://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~/-]*)?$
                                type: string
                                description: 'URL of the token service. Absent: the store''s endpoint,
                                  or else Amazon''s service in the bucket''s region. The chart''s allowed.tokenServices
                                  must list it.'
                          caSecretRef:
                            description: CA certificate of the store and its token service; the CAs of
                              the image when absent.
                            required:
                            - name
                            type: object
                            properties:
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                type: string
                              key:
                                default: ca.crt
                                description: Key in the Secret.
                                maxLength: 253
                                minLength: 1
                                type: string
                  history:
                    maxLength: 40
                    pattern: ^[0-9a-z]{1,8}(-[0-9a-f]{8}){2}(\.[0-9]+)?$
                    type: string
                    description: The history to start from; needed only if the archive holds several zones.
                  intervalSeconds:
                    default: 5
                    description: Time between two looks for new entries.
                    maximum: 3600
                    minimum: 1
                    type: integer
                  promote:
                    enum:
                    - Planned
                    - Disaster
                    - Force
                    type: string
                    description: Take over the hosts, for good. Planned waits for "onezone handover" on
                      the primary, and loses nothing. Disaster is retried until the primary shows no sign
                      of life, and loses the changes that were not archived. Force does not wait.
                  recoveryKeySecretRef:
                    description: Secret with the key recovery_key, only for archived files that one_key
                      does not open. All servers mount it. A change restarts them one by one.
                    required:
                    - name
                    type: object
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
              bootstrap:
                description: What a new zone starts from; empty when absent. It can be removed once the
                  zone has a database. Only the fields of import can be changed.
                type: object
                x-kubernetes-validations:
                - message: bootstrap takes only one of restore and import
                  rule: '!has(self.restore) || !has(self.__import__)'
                properties:
                  restore:
                    description: The backup to start from.
                    type: object
                    x-kubernetes-validations:
                    - message: bootstrap.restore needs one of backupRef and location, or archive
                      rule: '[has(self.backupRef), has(self.location), has(self.archive)].exists_one(it,
                        it)'
                    - message: bootstrap.restore.archive needs bootstrap.restore.storage
                      rule: '!has(self.archive) || has(self.storage)'
                    - message: bootstrap.restore.location needs bootstrap.restore.storage
                      rule: '!has(self.location) || has(self.storage)'
                    - message: bootstrap.restore.ignore needs a sealed backup and its recoveryKeySecretRef
                      rule: '!has(self.ignore) || has(self.recoveryKeySecretRef) && !has(self.archive)'
                    properties:
                      backupRef:
                        description: A successful OneZoneBackup in the same namespace, of this zone or
                          of another.
                        required:
                        - name
                        type: object
                        properties:
                          name:
                            description: Name of the object.
                            maxLength: 253
                            minLength: 1
                            type: string
                      location:
                        maxLength: 1024
                        pattern: ^(file:///backups/|s3://).+\.bck$
                        type: string
                        description: 'URL of the file: file:///backups/… in the PVC, or s3://bucket/….
                          A OneZoneBackup has it in status.location.'
                      archive:
                        description: A point in time, in the archive of a zone's log.
                        required:
                        - zoneName
                        type: object
                        x-kubernetes-validations:
                        - message: 'archive needs one of time, index and latest: true'
                          rule: '[has(self.time), has(self.index), self.latest].exists_one(given, given)'
                        properties:
                          time:
                            format: date-time
                            maxLength: 35
                            pattern: ^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                            type: string
                            description: 'Restore the changes up to this time, in RFC 3339 with its offset:
                              2026-03-01T14:30:00Z.'
                          index:
                            maximum: 9007199254740992
                            minimum: 1
                            type: integer
                            description: Restore the log up to and including this entry.
                          latest:
                            default: false
                            description: Restore all that the archive has.
                            type: boolean
                          history:
                            maxLength: 40
                            pattern: ^[0-9a-z]{1,8}(-[0-9a-f]{8}){2}(\.[0-9]+)?$
                            type: string
                            description: The history that has the point. Each restore or rebuild of a
                              zone begins a new one.
                          zoneName:
                            description: Name of the OneZone that wrote the archive.
                            maxLength: 63
                            pattern: ^[a-z]([-a-z0-9]*[a-z0-9])?$
                            type: string
                      storage:
                        description: Storage of the location or the archive; not needed with backupRef.
                        type: object
                        x-kubernetes-validations:
                        - message: storage needs one of volume and s3
                          rule: has(self.volume) != has(self.s3)
                        properties:
                          volume:
                            description: PersistentVolumeClaim (PVC) to store backups in.
                            required:
                            - claimName
                            type: object
                            properties:
                              claimName:
                                description: Name of the PVC. The operator creates only the default one,
                                  and deletes none.
                                maxLength: 253
                                minLength: 1
                                type: string
                              path:
                                default: ''
                                description: Folder in the PVC; each zone gets a subfolder.
                                maxLength: 256
                                pattern: ^[A-Za-z0-9._~/-]*$
                                type: string
                          s3:
                            description: S3 bucket to store backups in.
                            required:
                            - bucket
                            type: object
                            x-kubernetes-validations:
                            - message: s3 needs one of credentialsSecretRef and webIdentity
                              rule: has(self.credentialsSecretRef) != has(self.webIdentity)
                            properties:
                              bucket:
                                description: Name of the bucket, which must exist.
                                maxLength: 63
                                minLength: 3
                                pattern: ^[a-z0-9.-]+$
                                type: string
                              prefix:
                                default: ''
                                description: Prefix of the object names; each zone gets a subfolder.
                                maxLength: 256
                                pattern: ^[A-Za-z0-9._~/-]*$
                                type: string
                              endpoint:
                                maxLength: 512
                                pattern: ^https?://.+$
                                type: string
                                description: URL of the store; Amazon's when absent.
                              region:
                                maxLength: 63
                                type: string
                                description: Region of the bucket.
                              credentialsSecretRef:
                                description: Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                                required:
                                - name
                                type: object
                                properties:
                                  name:
                                    description: Name of the object.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                              webIdentity:
                                description: Use the ServiceAccount's identity instead of keys.
                                type: object
                                properties:
                                  roleArn:
                                    maxLength: 2048
                                    pattern: ^arn:[A-Za-z0-9:+=,.@_/-]+$
                                    type: string
                                    description: 'The role to assume. The chart''s allowed.roles must
                                      list it. Absent: a webhook injects the token, AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE,
                                      as on EKS.'
                                  audience:
                                    default: sts.amazonaws.com
                                    description: Audience of the token for roleArn. The chart's allowed.tokenAudiences
                                      must list it.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                  stsEndpoint:
                                    maxLength: 512
                                    pattern: ^https?://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~/-]*)?$
                                    type: string
                                    description: 'URL of the token service. Absent: the store''s endpoint,
                                      or else Amazon''s service in the bucket''s region. The chart''s
                                      allowed.tokenServices must list it.'
                              caSecretRef:
                                description: CA certificate of the store and its token service; the CAs
                                  of the image when absent.
                                required:
                                - name
                                type: object
                                properties:
                                  name:
                                    description: Name of the Secret.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                  key:
                                    default: ca.crt
                                    description: Key in the Secret.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                      inactive:
                        default: false
                        description: Leave the hosts alone even if the original zone is gone, as a copy
                          for inspection should. The condition Activated has the command that activates
                          the zone.
                        type: boolean
                      rollBackAccounts:
                        default: false
                        description: 'For a federation''s master: do not take the newer accounts of the
                          slaves. Wait for "onezone federation resume --roll-back", which gives all zones
                          those of the backup.'
                        type: boolean
                      recoveryKeySecretRef:
                        description: Secret with the key recovery_key, unless the backup's zone still
                          has it in this namespace. From a sealed backup, the operator fills in the fields
                          that this spec does not state, and creates the missing Secrets and ConfigMaps.
                          Delete the Secret once the zone is ready.
                        required:
                        - name
                        type: object
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                      ignore:
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                        description: Fields of the sealed backup's spec to leave out, such as ldap or
                          storage.storageClassName.
                        items:
                          maxLength: 128
                          pattern: ^[A-Za-z]+(\.[A-Za-z0-9_-]+)*$
                          type: string
                  import:
                    description: The OpenNebula to start from. The operator stops after a dry run, with
                      the result in status.import, until the annotation onezone.dev/approve-import has
                      its digest. A change of these fields repeats the dry run.
                    required:
                    - oneKeySecretRef
                    type: object
                    x-kubernetes-validations:
                    - message: bootstrap.import needs one of file and mysql
                      rule: has(self.file) != has(self.mysql)
                    - message: bootstrap.import.file and bootstrap.import.storage need each other
                      rule: has(self.file) == has(self.storage)
                    properties:
                      storage:
                        description: The PVC or S3 bucket that holds the file. It is only read.
                        type: object
                        x-kubernetes-validations:
                        - message: storage needs one of volume and s3
                          rule: has(self.volume) != has(self.s3)
                        properties:
                          volume:
                            description: PersistentVolumeClaim (PVC) to store backups in.
                            required:
                            - claimName
                            type: object
                            properties:
                              claimName:
                                description: Name of the PVC. The operator creates only the default one,
                                  and deletes none.
                                maxLength: 253
                                minLength: 1
                                type: string
                              path:
                                default: ''
                                description: Folder in the PVC; each zone gets a subfolder.
                                maxLength: 256
                                pattern: ^[A-Za-z0-9._~/-]*$
                                type: string
                          s3:
                            description: S3 bucket to store backups in.
                            required:
                            - bucket
                            type: object
                            x-kubernetes-validations:
                            - message: s3 needs one of credentialsSecretRef and webIdentity
                              rule: has(self.credentialsSecretRef) != has(self.webIdentity)
                            properties:
                              bucket:
                                description: Name of the bucket, which must exist.
                                maxLength: 63
                                minLength: 3
                                pattern: ^[a-z0-9.-]+$
                                type: string
                              prefix:
                                default: ''
                                description: Prefix of the object names; each zone gets a subfolder.
                                maxLength: 256
                                pattern: ^[A-Za-z0-9._~/-]*$
                                type: string
                              endpoint:
                                maxLength: 512
                                pattern: ^https?://.+$
                                type: string
                                description: URL of the store; Amazon's when absent.
                              region:
                                maxLength: 63
                                type: string
                                description: Region of the bucket.
                              credentialsSecretRef:
                                description: Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                                required:
                                - name
                                type: object
                                properties:
                                  name:
                                    description: Name of the object.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                              webIdentity:
                                description: Use the ServiceAccount's identity instead of keys.
                                type: object
                                properties:
                                  roleArn:
                                    maxLength: 2048
                                    pattern: ^arn:[A-Za-z0-9:+=,.@_/-]+$
                                    type: string
                                    description: 'The role to assume. The chart''s allowed.roles must
                                      list it. Absent: a webhook injects the token, AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE,
                                      as on EKS.'
                                  audience:
                                    default: sts.amazonaws.com
                                    description: Audience of the token for roleArn. The chart's allowed.tokenAudiences
                                      must list it.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                  stsEndpoint:
                                    maxLength: 512
                                    pattern: ^https?://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~/-]*)?$
                                    type: string
                                    description: 'URL of the token service. Absent: the store''s endpoint,
                                      or else Amazon''s service in the bucket''s region. The chart''s
                                      allowed.tokenServices must list it.'
                              caSecretRef:
                                description: CA certificate of the store and its token service; the CAs
                                  of the image when absent.
                                required:
                                - name
                                type: object
                                properties:
                                  name:
                                    description: Name of the Secret.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                  key:
                                    default: ca.crt
                                    description: Key in the Secret.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                      file:
                        maxLength: 512
                        pattern: ^[A-Za-z0-9_~-][A-Za-z0-9._~-]*(/[A-Za-z0-9_~-][A-Za-z0-9._~-]*)*$
                        type: string
                        description: An SQLite file or an SQL dump, relative to the storage's path or
                          prefix.
                      mysql:
                        description: A running database server.
                        required:
                        - host
                        - passwordSecretRef
                        type: object
                        properties:
                          host:
                            description: DNS name or IP address. The chart's allowed.databases must list
                              host:port.
                            maxLength: 253
                            pattern: ^[A-Za-z0-9:][A-Za-z0-9.:-]*$
                            type: string
                          port:
                            default: 3306
                            description: TCP port.
                            maximum: 65535
                            minimum: 1
                            type: integer
                          database:
                            default: opennebula
                            description: Name of the database.
                            maxLength: 64
                            minLength: 1
                            type: string
                          user:
                            default: oneadmin
                            description: User with the SELECT privilege.
                            maxLength: 128
                            minLength: 1
                            type: string
                          passwordSecretRef:
                            description: Secret with the key password.
                            required:
                            - name
                            type: object
                            properties:
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                type: string
                          caSecretRef:
                            description: Secret with the key ca.crt. MySQL must have TLS and a certificate
                              for host, from this CA or else from a public one.
                            required:
                            - name
                            type: object
                            properties:
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                type: string
                          insecure:
                            default: false
                            description: Accept any certificate, or clear text, unless caSecretRef is
                              set.
                            type: boolean
                      oneKeySecretRef:
                        description: 'Secret with the key one_key: OpenNebula''s /var/lib/one/.one/one_key.
                          It becomes the zone''s key.'
                        required:
                        - name
                        type: object
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                      onedConfSecretRef:
                        description: 'Secret with the key oned.conf: OpenNebula''s /etc/one/oned.conf.
                          The dry run reports on its settings; copy those that you need to spec.config.'
                        required:
                        - name
                        type: object
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                      keepUnsupported:
                        default: false
                        description: Keep unsupported objects read-only, instead of refusing the import.
                        type: boolean
              credentialsSecretRef:
                description: 'Secret whose key one_auth holds oneadmin:<password>. Absent: the operator
                  creates one. The operator adds the key one_key, which encrypts attributes, unless the
                  Secret has it or is immutable.'
                required:
                - name
                type: object
                properties:
                  name:
                    description: Name of the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
              protectCredentials:
                type: boolean
                description: 'Has no effect: every zone protects its credentials.'
              minPasswordLength:
                maximum: 64
                minimum: 1
                type: integer
                description: 'Characters that a new password needs; existing ones keep working. Absent
                  or lower: 8. A change restarts the servers one by one.'
              strictTokenExpiry:
                type: boolean
                description: 'Has no effect: a token never outlives the one that made it.'
              tenantNamespaces:
                description: Other namespaces whose fixtures may use this zone. They must have a loginSecretRef.
                maxItems: 1024
                type: array
                x-kubernetes-list-type: set
                items:
                  maxLength: 63
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  type: string
              logLevel:
                default: info
                description: Log level of the servers.
                enum:
                - error
                - warning
                - info
                - debug
                type: string
              config:
                description: 'Attributes of oned.conf, by name: a value, a map for a vector, or a list
                  for a repeated attribute. Any value can be {secretKeyRef: {name, key}}. A change restarts
                  the servers one by one; an invalid one is reported in the condition ConfigInSync, and
                  restarts none.'
                maxProperties: 256
                type: object
                additionalProperties:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
              replaceUnreachableAfterSeconds:
                maximum: 2592000
                minimum: 30
                type: integer
                description: 'Seconds after which an unreachable server whose node is down or deleted
                  is replaced on another node. Its old volume is kept. Absent: the status gives the command
                  instead.'
              fencedServers:
                description: Servers, such as zone-1, that are cut off from the zone while their pods
                  keep running for inspection. Only as many are fenced as the quorum can spare.
                maxItems: 9
                type: array
                x-kubernetes-list-type: set
                items:
                  maxLength: 63
                  type: string
              hibernated:
                default: false
                description: Stop all servers. Volumes, members and addresses are kept; false wakes the
                  zone again.
                type: boolean
              paused:
                default: false
                description: The operator updates the status and changes nothing else. The zone keeps
                  running.
                type: boolean
            default:
              replicas: 3
              allowEven: false
              imagePullPolicy: IfNotPresent
              raft:
                electionTimeoutMs: 1000
                heartbeatMs: 150
                rpcTimeoutMs: 1000
                logRetention: 250000
                logPurgeSeconds: 60
                logPurgeLimit: 100000
                autoTransfer: true
              database:
                backend: sqlite
              storage:
                size: 10Gi
                persistentVolumeClaimRetentionPolicy:
                  whenDeleted: Retain
                  whenScaled: Retain
              endpoint:
                type: ClusterIP
              tls:
                authorityOverlapSeconds: 3600
              console:
                enabled: true
              events:
                enabled: false
              networkPolicy:
                enabled: false
              scheduling:
                spread: Required
                topologyKey: kubernetes.io/hostname
              updateStrategy:
                leader: Auto
              logLevel: info
              hibernated: false
              paused: false
          status:
            description: Observed state of the zone.
            type: object
            properties:
              observedGeneration:
                description: Generation of the spec that this describes.
                type: integer
              zoneUUID:
                type: string
                description: Identity of the zone, in every database and certificate of it.
              bootstrapped:
                description: Whether the zone's database was created; it is never created again.
                type: boolean
              replicas:
                description: Number of members.
                type: integer
              readyServers:
                description: Ready servers / members.
                type: string
              selector:
                description: Label selector of the pods, for the scale subresource.
                type: string
              servers:
                description: The servers of the zone.
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                items:
                  description: One server as the leader sees it.
                  required:
                  - name
                  type: object
                  properties:
                    name:
                      description: Name of the server, and of its pod.
                      maxLength: 128
                      type: string
                    id:
                      type: integer
                      description: The id that the zone gave it.
                    role:
                      description: leader, follower, candidate, solo, fenced, unreachable, or starting
                        (no database yet).
                      type: string
                    voter:
                      description: Whether its vote counts; a server that was added becomes a voter once
                        it has caught up.
                      type: boolean
                    ready:
                      description: Whether its pod is ready.
                      type: boolean
                    term:
                      type: integer
                      description: Its current Raft term.
                    lag:
                      type: integer
                      description: Entries that it is behind, rounded up to a power of two; 0 below 64.
                    node:
                      type: string
                      description: Node that its pod runs on.
                    lastContact:
                      type: string
                      description: When the leader last had contact with it; absent while it is in contact.
              leader:
                type: string
                description: Name of the leader.
              term:
                type: integer
                description: Term of the leader.
              endpoint:
                type: string
                description: XML-RPC URL of the leader Service.
              tls:
                description: How the API is served and called now.
                type: object
                properties:
                  protocols:
                    description: What the API's port takes from other pods.
                    enum:
                    - HTTP
                    - Both
                    - HTTPS
                    type: string
                  scheme:
                    description: The scheme of the operator's calls, of backups, the console, FireEdge
                      and OneFlow.
                    enum:
                    - http
                    - https
                    type: string
                  holdsLevel:
                    type: boolean
                    description: The operator holds the zone's level, until its clients use HTTPS.
                  keepsTemplate:
                    type: boolean
                    description: Plain HTTP has ended by itself, so the pods keep the template for both
                      protocols until their image changes.
              console:
                description: Where the web console is; absent while it is disabled.
                type: object
                properties:
                  url:
                    type: string
                    description: Its address at the Ingress, or else inside the cluster.
                  ingress:
                    type: string
                    description: Name of the Ingress, from before it is created until it is deleted.
              companions:
                description: Present from before the first object of FireEdge or OneFlow until the last
                  is deleted.
                type: object
                properties:
                  fireEdge:
                    type: string
                    description: URL of FireEdge's Service.
                  oneFlow:
                    type: string
                    description: URL of OneFlow's Service.
              diagnosis:
                description: The zone's health, and the reason.
                type: object
                properties:
                  health:
                    description: 'Healthy, Partial (some member does not follow), Converting (old data),
                      NoLeader, NoQuorum, SplitBrain, Uncertain (too little is known: nothing is changed),
                      Unknown (no server answered), Hibernated or NotBootstrapped (no database yet).'
                    type: string
                  message:
                    description: Why, in a sentence.
                    type: string
                  verdict:
                    description: 'The same as health, unless that is Healthy and the zone has a problem
                      above a notice: then Degraded or Critical.'
                    type: string
              problems:
                description: The zone's standing problems, the most severe first; fifty at most.
                type: array
                x-kubernetes-list-type: atomic
                items:
                  description: A standing problem, as onezone check lists it.
                  required:
                  - name
                  - severity
                  - text
                  - remedy
                  type: object
                  properties:
                    name:
                      description: The kind of problem.
                      type: string
                    severity:
                      description: critical, degraded or notice.
                      type: string
                    server:
                      description: The server that has it; empty if it is the whole zone's.
                      type: string
                    text:
                      description: What is wrong. Its figures are from the last change of the list.
                      type: string
                    remedy:
                      description: What to do.
                      type: string
                    failover:
                      description: Whether it concerns a failover.
                      type: boolean
              plan:
                description: What the operator does next.
                type: object
                properties:
                  step:
                    description: Kind of the step.
                    type: string
                  message:
                    description: What is done, or what it waits for, in a sentence.
                    type: string
                  waitingFor:
                    type: string
                    description: What the operator waits for, in one word; absent when it does not wait.
              attention:
                description: The most urgent thing that a person must do; absent if there is none.
                required:
                - reason
                - message
                type: object
                properties:
                  reason:
                    description: What it is about, in one word.
                    type: string
                  message:
                    description: What to do.
                    type: string
              plannedChange:
                type: boolean
                description: True while the zone lacks servers only because the operator creates, scales
                  or restarts it. Events about its readiness are then not Warnings.
              history:
                description: The last twenty steps that changed something, the latest last.
                type: array
                x-kubernetes-list-type: atomic
                items:
                  description: A step that the operator took.
                  required:
                  - time
                  - step
                  - message
                  type: object
                  properties:
                    time:
                      description: When it started.
                      format: date-time
                      type: string
                    step:
                      description: Kind of the step.
                      maxLength: 64
                      type: string
                    message:
                      description: What was done, in a sentence.
                      maxLength: 1024
                      type: string
              level:
                description: The zone's level, as a leader has last reported it.
                required:
                - current
                - latest
                type: object
                properties:
                  current:
                    description: The zone's level.
                    type: integer
                  latest:
                    description: The highest level that any of its servers supports.
                    type: integer
                  held:
                    description: Whether it is kept from rising.
                    type: boolean
                  lagging:
                    description: Servers that do not support the latest level, because they run an older
                      version.
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      type: string
              profile:
                description: The profile in force, which stays when spec.profile is removed.
                required:
                - name
                type: object
                properties:
                  name:
                    description: Name of the profile.
                    type: string
                    enum:
                    - Production
                  recoveryKey:
                    enum:
                    - InCluster
                    - Taken
                    - Missing
                    type: string
                    description: 'No longer written: see status.recoveryKey.'
              recoveryKey:
                enum:
                - InCluster
                - Taken
                - Missing
                type: string
                description: InCluster until 'kubectl onezone take-key' has run, then Taken. Missing if
                  the Secret with the sealing key was deleted. Absent if the operator has created no key.
              restoreKeySecret:
                maxLength: 253
                type: string
                description: The Secret in which the operator has found the recovery key of spec.bootstrap.restore.
              credentials:
                description: How the zone stores credentials.
                required:
                - state
                type: object
                properties:
                  state:
                    description: plain, converting or protected.
                    type: string
              federation:
                description: The zone's role and lag; absent while it stands alone.
                required:
                - zoneID
                - role
                type: object
                properties:
                  zoneID:
                    description: The zone's ID.
                    type: integer
                  role:
                    description: master or slave.
                    type: string
                  lag:
                    description: The master's changes that a slave knows it lacks, rounded up to a power
                      of two; 0 below 64.
                    type: integer
                  silenceSeconds:
                    description: Time since a slave last heard from its master, rounded likewise.
                    type: integer
                  recovering:
                    type: boolean
                    description: True while a restored master changes no shared object, because it asks
                      its slaves first.
                  waiting:
                    type: string
                    description: Why such a master does not go on by itself. The condition FederationReady
                      has the command.
                  out:
                    type: boolean
                    description: True if the other zones no longer accept this one.
              usedToken:
                maxLength: 64
                type: string
                description: A hash of the token in spec.federation.tokenSecretRef while the zone was
                  a member. The zone joins again only with another one.
              backup:
                description: The zone's backups; absent while there are none and none are configured.
                type: object
                properties:
                  lastSuccessful:
                    maxLength: 253
                    type: string
                    description: The newest OneZoneBackup that succeeded, scheduled or not.
                  lastSuccessfulTime:
                    format: date-time
                    type: string
                    description: 'When it was started: it contains everything acknowledged before.'
                  lastVerifiedTime:
                    format: date-time
                    type: string
                    description: When the newest verified backup was started.
                  lastScheduledTime:
                    format: date-time
                    type: string
                    description: The last scheduled time that a backup was created for.
                  nextTime:
                    format: date-time
                    type: string
                    description: When the next backup is due.
                  failures:
                    description: Scheduled backups that failed since the last successful one.
                    type: integer
              standby:
                description: How far a standby has followed its primary; absent in any other zone, and
                  without a leader.
                required:
                - history
                - lagSeconds
                - handedOver
                type: object
                properties:
                  history:
                    description: The primary's history in the archive.
                    type: string
                  lagSeconds:
                    description: 'Age of the primary''s state that the zone has: 0 below 64, else rounded
                      up to a power of two.'
                    type: integer
                  handedOver:
                    description: The primary has handed over, and the zone has its last change.
                    type: boolean
                  error:
                    type: string
                    description: Why the zone cannot follow the archive.
              import:
                description: The progress of spec.bootstrap.import, and the result of its dry run.
                required:
                - phase
                type: object
                properties:
                  phase:
                    description: Checking while the dry run runs; Failed if it could not read the source;
                      Refused if findings prevent the import. After Imported, see the condition Activated.
                    enum:
                    - Checking
                    - Failed
                    - Refused
                    - AwaitingApproval
                    - Importing
                    - Imported
                    type: string
                  job:
                    type: string
                    description: The dry run's Job. Its log has all findings; delete it to repeat the
                      dry run.
                  digest:
                    type: string
                    description: 'Identifies the source''s content and the result: the value of onezone.dev/approve-import.'
                  version:
                    type: string
                    description: OpenNebula's version.
                  objects:
                    description: What the source holds.
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: How many objects of one kind the source has.
                      required:
                      - kind
                      - count
                      type: object
                      properties:
                        kind:
                          description: The kind, such as VM.
                          type: string
                        count:
                          description: Number of objects.
                          type: integer
                  findings:
                    description: The most severe findings.
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      description: Something that cannot be imported as it is.
                      required:
                      - severity
                      - object
                      - problem
                      type: object
                      properties:
                        severity:
                          description: error always blocks the import, unsupported blocks it without keepUnsupported,
                            and note never does.
                          type: string
                        object:
                          description: The object or setting.
                          type: string
                        problem:
                          description: What is wrong.
                          type: string
                        action:
                          description: What to do about it.
                          type: string
                  omitted:
                    description: Findings that are only in the Job's log.
                    type: integer
              certificates:
                description: When the zone's certificates expire.
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                items:
                  description: A certificate of the zone.
                  required:
                  - name
                  - notAfter
                  type: object
                  properties:
                    name:
                      description: authority (the CA), peers (the server certificate that expires first),
                        api, or public.
                      maxLength: 64
                      type: string
                    notAfter:
                      description: When it expires.
                      format: date-time
                      type: string
              conditions:
                description: Ready, Quorate, LeaderElected, RoutingInSync, AllServersReady, Progressing,
                  Degraded, ConfigInSync, VolumesInSync, CertificatesReady, BackupReady, Paused, Hibernated,
                  Reconciled, Reconciling and Stalled; once servers report fitness also AllServersFit,
                  in an imported zone Activated, in a federated one FederationReady, and with the operator's
                  key RecoveryKeyTaken.
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
                items:
                  description: A Kubernetes status condition.
                  required:
                  - type
                  - status
                  - reason
                  - lastTransitionTime
                  type: object
                  properties:
                    type:
                      description: Type of the condition.
                      maxLength: 316
                      type: string
                    status:
                      description: Whether it holds.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    reason:
                      description: Why, in one word.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    message:
                      description: Why, in a sentence, and what it waits for.
                      maxLength: 32768
                      type: string
                    lastTransitionTime:
                      description: When status last changed.
                      format: date-time
                      type: string
                    observedGeneration:
                      description: Generation of the spec that this describes.
                      type: integer
            default:
              observedGeneration: 0
        x-kubernetes-validations:
        - rule: size(self.metadata.name) <= 40
          message: 'metadata.name may have 40 characters at most: names of pods and volumes are made from
            it'
        - rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
          message: 'metadata.name must begin with a letter and hold only a-z, 0-9 and -: it is the name
            of a Service'
        - rule: 'has(oldSelf.status.plan) && has(oldSelf.status.plan.waitingFor) && oldSelf.status.plan.waitingFor
            in [''BackupsKept'', ''KeysKept'', ''VolumesKept''] || (has(self.spec.bootstrap) ? has(oldSelf.spec.bootstrap)
            && (self.spec.bootstrap == oldSelf.spec.bootstrap || has(self.spec.bootstrap.__import__) &&
            has(oldSelf.spec.bootstrap.__import__)) : !has(oldSelf.spec.bootstrap) || has(oldSelf.status.bootstrapped)
            && oldSelf.status.bootstrapped)'
          message: 'bootstrap cannot be changed: it is how the zone began. Remove it once the zone has
            a database'
    subresources:
      status: {}
      scale:
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
        labelSelectorPath: .status.selector
    additionalPrinterColumns:
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Servers
      type: string
      jsonPath: .status.readyServers
    - name: Leader
      type: string
      jsonPath: .status.leader
    - name: Term
      type: integer
      jsonPath: .status.term
    - name: Health
      type: string
      jsonPath: .status.diagnosis['verdict','health']
    - name: Status
      type: string
      jsonPath: .status['attention','plan'].message
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Desired
      type: integer
      jsonPath: .spec.replicas
      priority: 1
    - name: Endpoint
      type: string
      jsonPath: .status.endpoint
      priority: 1
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      priority: 1
    - name: Console
      type: string
      jsonPath: .status.console.url
      priority: 1
