# Every value with its default. `make publish` sets the two repositories to the registry that it
# pushes to, and `make up` installs this chart with the images that it built.

# image: the operator's own image.
image:
  # image.repository: name without tag.
  repository: localhost/onezone/operator
  # image.tag: the chart's appVersion when empty. Floating tags (latest) are refused.
  tag: ""
  # image.digest: sha256:…; wins over the tag.
  digest: ""
  # image.pullPolicy: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent

# onedImage: the image of the servers that the operator makes, unless a OneZone names its own.
onedImage:
  # onedImage.repository: name without tag.
  repository: localhost/onezone/oned
  # onedImage.tag: the chart's appVersion when empty.
  tag: ""
  # onedImage.digest: sha256:…; wins over the tag.
  digest: ""

# imagePullSecrets: names of Secrets of the operator's namespace.
imagePullSecrets: []

# watchNamespaces: the namespaces whose OneZones the operator manages, with a Role in each. Empty: the release's own.
# ["*"]: all namespaces, with a ClusterRole. The operator may then read every Secret of the cluster, and create Roles and
# pods in every namespace, kube-system included: its token is worth as much as the cluster.
watchNamespaces: []

# tenantNamespaces: namespaces whose fixtures all have a login, and use a zone in another namespace. They may name any Secret
# of their namespace. The operator gets a Role in each that writes no Secret or Role, and a ClusterRole for their finalizers.
tenantNamespaces: []

# allowed: what OneZones and the other resources may name. The operator acts with its own rights for everybody who
# may create them, so that everything else needs an entry here; * in an entry matches anything. ["*"] allows all.
allowed:
  # allowed.images: images of FireEdge, OneFlow and servers. Servers may always run onedImage, in every version.
  images: []
  # allowed.secrets: Secrets of the zone's namespace, for certificates, passwords, spec.config, spec.pods, LDAP, single sign-on, imports, S3 and SSH keys and pulling images.
  secrets: ["onezone-*"]
  # allowed.configMaps: ConfigMaps of the zone's namespace, for spec.pods and for hook scripts, which run in the servers' pods.
  configMaps: ["onezone-*"]
  # allowed.persistentVolumeClaims: PVCs of the zone's namespace for backups, a database to import, or spec.pods.
  persistentVolumeClaims: ["onezone-*"]
  # allowed.buckets: S3 buckets that store backups, which hold all password hashes of a zone: <URL of the store>/<bucket>.
  # Amazon's store is https://s3.amazonaws.com.
  buckets: []
  # allowed.databases: MySQL servers that zones may copy their tables to or import from, as <host>:<port>.
  databases: []
  # allowed.proxies: URLs of HTTP proxies, which see what the servers send to S3 and to marketplaces.
  proxies: []
  # allowed.oidcIssuers: URLs of OpenID Connect providers, which get the client's Secret and say who a zone's users are.
  oidcIssuers: []
  # allowed.issuers: issuers of cert-manager, as Issuer/<name> or ClusterIssuer/<name>.
  issuers: []
  # allowed.certificateNames: DNS names and IP addresses in certificates of these issuers, beside the zone's own Services.
  certificateNames: []
  # allowed.addresses: addresses and MetalLB pools that a zone asks for by name.
  addresses: []
  # allowed.serviceAnnotations: annotations of the leader Service, as <key>=<value>.
  serviceAnnotations: []
  # allowed.ingressHosts: DNS names at which an Ingress may expose a zone's console. Empty: no zone gets an Ingress.
  ingressHosts: []
  # allowed.ingressClasses: IngressClasses that a zone asks for by name. The cluster's default needs no entry.
  ingressClasses: []
  # allowed.ingressAnnotations: annotations of the console's Ingress, as <key>=<value>.
  ingressAnnotations: []
  # allowed.priorityClasses: PriorityClasses of servers.
  priorityClasses: []
  # allowed.taints: keys of taints that servers may tolerate.
  taints: []
  # allowed.nodeLabels: keys of node labels in nodeSelector, affinity and topologySpreadConstraints.
  nodeLabels: ["*"]
  # allowed.affinityNamespaces: other namespaces in pod affinity. Anti-affinity also keeps their pods away from a server's node.
  affinityNamespaces: []
  # allowed.loadBalancerClasses: classes of load balancers that a zone asks for by name. The default needs no entry.
  loadBalancerClasses: []
  # allowed.hostAliases: entries of the pods' /etc/hosts, as <name>=<address>. They can redirect any allowed name.
  hostAliases: []
  # allowed.nameservers: addresses of name servers in spec.pods.dnsConfig. They can redirect any allowed name.
  nameservers: []
  # allowed.searchDomains: search domains in spec.pods.dnsConfig. Their owners can redirect any allowed name.
  searchDomains: []
  # allowed.labels: labels of all a zone's objects and pods, as <key>=<value>. Other controllers select by them.
  labels: []
  # allowed.podLabels: labels of a zone's pods, as <key>=<value>. Services, NetworkPolicies and webhooks select by them.
  podLabels: []
  # allowed.podAnnotations: annotations of a zone's pods, as <key>=<value>. Webhooks and network plugins obey them.
  podAnnotations: []
  # allowed.serviceAccountAnnotations: annotations of a zone's ServiceAccount, as <key>=<value>. They can grant a cloud's identity.
  serviceAccountAnnotations: []
  # allowed.environment: names of variables in spec.pods.env.
  environment: []
  # allowed.roles: IAM roles for S3 by web identity, as <namespace of the zone>/<ARN>.
  roles: []
  # allowed.tokenServices: URLs of the token services (STS) that receive a zone's token. The default stands for Amazon's in every region.
  tokenServices: ["https://sts.amazonaws.com"]
  # allowed.tokenAudiences: audiences of these tokens. Never list the API server's: such a token is a login to Kubernetes.
  tokenAudiences: ["sts.amazonaws.com"]
  # allowed.config: attributes in spec.config that could run a program or expose files: drivers (*_MAD, DEFAULT_AUTH), hooks,
  # paths such as DATASTORE_LOCATION, and VM_, IMAGE_ and DATASTORE_RESTRICTED_ATTR. Other attributes need no entry.
  config: []
  # allowed.hosts: names and addresses of OneHosts, of their fence devices, and of the hosts in a OneDatastore's BRIDGE_LIST.
  hosts: []
  # allowed.imageSources: URLs, and paths on a datastore's host, that a OneImage may be copied from.
  imageSources: []
  # allowed.attributes: attributes of fixtures that only administrators of a zone can set, as <kind>/<NAME>=<word> or
  # <kind>/<VECTOR>/<ITEM>=<word>: OneNetwork/BRIDGE=br0, OneTemplate/RAW/DATA=*. Each word of a value needs an entry.
  attributes: []
  # allowed.adoptions: existing objects of a zone that a fixture may adopt, as <kind>/<name>.
  adoptions: []
  # allowed.administrators: users that a OneUser may put into the group oneadmin, and the admins of OneGroups as <group>/<user>.
  administrators: []

# abandonZones: OneZones, as <namespace>/<name>, that an upgrade may leave unmanaged; * matches anything. `helm upgrade`
# fails if watchNamespaces or allowed would exclude any other zone that this release manages. ["*"] skips the check.
abandonZones: []

# rbac.create: make the roles and bindings that the operator needs. false: bring your own.
rbac:
  create: true
  # rbac.aggregate: add the custom resources to the roles view, edit and admin. This takes three ClusterRoles.
  aggregate: true
  # rbac.readNodes: let the operator read Nodes and PersistentVolumes, to place servers. This takes a ClusterRole.
  # null: if the chart creates ClusterRoles anyway, for rbac.aggregate or for all namespaces.
  readNodes: null
  # rbac.keepVolumes: let the operator patch PersistentVolumes, to keep those of replaced servers. From Kubernetes 1.30, an admission
  # policy confines that to watchNamespaces. null: as rbac.readNodes, but on 1.29 only if all namespaces are watched.
  keepVolumes: null

serviceAccount:
  # serviceAccount.create: make the account. false: it exists under serviceAccount.name.
  create: true
  # serviceAccount.name: the release's full name when empty.
  name: ""
  # serviceAccount.annotations: for example a cloud's workload identity.
  annotations: {}

# replicas: one is active, the others take over when it fails. 0 stops the operator; zones keep running and failing over.
replicas: 2

# logLevel: debug, info, warning or error.
logLevel: info

# resources: requests and limits of the operator's container.
resources:
  requests:
    cpu: 50m
    memory: 128Mi
  limits:
    memory: 384Mi

# extraEnv: environment variables of the operator, name to value.
extraEnv: {}

# extraVolumes, extraVolumeMounts: of the operator's pod and container, as Kubernetes spells them.
extraVolumes: []
extraVolumeMounts: []

# podAnnotations, podLabels: added to every pod of the chart. A zone's pods have spec.pods.
podAnnotations: {}
podLabels: {}

# platformAssignsUsers: set no user or group IDs, in the chart's pods and in those of zones without spec.pods.runAsUser.
# OpenShift needs this. The platform must assign a user and an fsGroup. A change restarts the servers of these zones.
platformAssignsUsers: false

# runAsUser, runAsGroup: of the pods of the operator and of `helm test`, unless the platform assigns them.
runAsUser: 10001
runAsGroup: 10001

# priorityClassName: of the pods of the operator and of `helm test`.
priorityClassName: ""

# nodeSelector, tolerations, affinity: where these pods may run.
nodeSelector: {}
tolerations: []
affinity: {}

# topologySpreadConstraints: of the operator's pods. Empty: they prefer different nodes.
topologySpreadConstraints: []

# networkPolicy: who may reach the operator's own pods. What reaches a zone's servers is up to each OneZone.
networkPolicy:
  # networkPolicy.enabled: only metrics and health, and nothing else. Needs a CNI plugin that enforces NetworkPolicies.
  enabled: false
  # networkPolicy.metricsFrom: peers of a NetworkPolicy that may read metrics; everyone when empty.
  metricsFrom: []

# connectionCleaner: closes connections to servers whose pod or node is gone or frozen, so that clients without a timeout do not hang.
# A DaemonSet with the node's network and the capability NET_ADMIN.
connectionCleaner:
  # connectionCleaner.enabled: run it on every node.
  enabled: false
  # connectionCleaner.namespace: where its pods run; it must allow privileged pods, as kube-system does.
  namespace: kube-system
  # connectionCleaner.metricsPort: port on every node with its Prometheus metrics; 0 for none.
  metricsPort: 0
  # connectionCleaner.resources: of its container.
  resources:
    requests:
      cpu: 20m
      memory: 64Mi
    limits:
      memory: 128Mi

# monitoring: for Prometheus and Grafana. alerts and monitors need the CRDs of Prometheus' operator.
monitoring:
  # monitoring.monitors: a ServiceMonitor of the operator and a PodMonitor of all servers.
  monitors: false
  # monitoring.cloudMetrics: zones with spec.cloudMetrics, each as {namespace, zone, tokenSecret}. Each gets a PodMonitor in
  # its namespace. Leave out tokenSecret for a zone without a token.
  cloudMetrics: []
  # monitoring.alerts: a PrometheusRule with the alerts of files/alerts.yaml and alerts-operator.yaml.
  alerts: false
  # monitoring.runbookUrl: put in front of docs/runbooks/… in alerts: where this repository is served, ending in "/".
  runbookUrl: ""
  # monitoring.labels: on the monitors and the rule, for a Prometheus that selects by labels.
  labels: {}
  # monitoring.dashboards: a ConfigMap for each dashboard in files/dashboards.
  dashboards: false
  # monitoring.dashboardLabels: by which Grafana's sidecar finds them.
  dashboardLabels:
    grafana_dashboard: "1"

# test.zoneNamespace, test.zoneName: the zone that `helm test` writes to and reads from through its leader
# Service. An empty name: only the operator is tested.
# test.zoneTls: call the zone over HTTPS, which it may lack only until its upgrade is complete. The test sends no credentials, and looks at no certificate.
test:
  zoneTls: true
  zoneNamespace: ""
  zoneName: ""
