# Specs of a OneZone that the API server must refuse, with a part of the message that says why.
# Used by tests/operator/models/test_crd.py (the model refuses them too) and, against a real API server, by
# tests/apiserver/test_refused_specs.py.
# "model: false" marks rules that only the CRD states (CEL across fields).
- title: an even number of servers
  spec: {replicas: 2}
  message: replicas must be odd
  model: false
- title: no server at all
  spec: {replicas: 0}
  message: spec.replicas
- title: a negative number of servers
  spec: {replicas: -3}
  message: should be greater than or equal to 1
- title: too many servers
  spec: {replicas: 11}
  message: should be less than or equal to 9
- title: a number of servers that is none
  spec: {replicas: three}
  message: spec.replicas
- title: an unknown database
  spec: {database: {backend: oracle}}
  message: 'spec.database.backend: Unsupported value: "oracle": supported values: "sqlite"'
- title: MySQL without a server
  spec: {database: {backend: mysql}}
  message: need each other
- title: a MySQL server that would not be used
  spec: {database: {mysql: {host: localhost, passwordSecretRef: {name: login}}}}
  message: need each other
- title: a negative port
  spec: {endpoint: {type: NodePort, nodePort: -1}}
  message: spec.endpoint.nodePort
- title: a port beyond the last one
  spec: {endpoint: {type: NodePort, nodePort: 70000}}
  message: should be less than or equal to 65535
- title: a node port without a type that has one
  spec: {endpoint: {nodePort: 30333}}
  message: endpoint.nodePort needs endpoint.type NodePort or LoadBalancer
  model: false
- title: an unknown type of Service
  spec: {endpoint: {type: ExternalName}}
  message: spec.endpoint.type
- title: MetalLB without a load balancer
  spec: {endpoint: {type: NodePort, metallb: {pool: front-end}}}
  message: endpoint.metallb needs endpoint.type LoadBalancer
  model: false
- title: an address given twice
  spec: {endpoint: {type: LoadBalancer, loadBalancerIP: 192.0.2.1, metallb: {address: 192.0.2.2}}}
  message: give the address once
  model: false
- title: a traffic policy without outside traffic
  spec: {endpoint: {externalTrafficPolicy: Local}}
  message: endpoint.externalTrafficPolicy needs endpoint.type
  model: false
- title: a memory quantity that is none
  spec: {resources: {requests: {memory: lots}}}
  message: in body should match '^[0-9]+
- title: a negative quantity
  spec: {resources: {limits: {cpu: "-1"}}}
  message: in body should match '^[0-9]+
- title: a negative quantity that is a number
  spec: {resources: {limits: {cpu: -1}}}
  message: should be greater than or equal to 0
- title: a quantity with an exponent
  spec: {pods: {volumes: [{name: scratch, mountPath: /mnt/scratch, emptyDir: {sizeLimit: "1e3"}}]}}
  message: in body should match '^[0-9]+
- title: a volume size that is none
  spec: {storage: {size: ten gigabytes}}
  message: in body should match '^[0-9]+
- title: a volume policy that does not exist
  spec: {storage: {persistentVolumeClaimRetentionPolicy: {whenDeleted: Shred}}}
  message: 'supported values: "Retain", "Delete"'
- title: a timeout that one lost heartbeat would exceed
  spec: {raft: {electionTimeoutMs: 400, heartbeatMs: 300}}
  message: raft.electionTimeoutMs must be at least three times raft.heartbeatMs
  model: false
- title: a negative timer
  spec: {raft: {heartbeatMs: -5}}
  message: spec.raft.heartbeatMs
- title: credentials without a name
  spec: {credentialsSecretRef: {}}
  message: spec.credentialsSecretRef.name
- title: an unknown log level
  spec: {logLevel: chatty}
  message: spec.logLevel
- title: a name that is too long for its pods
  name: a-zone-with-a-name-that-leaves-no-room-for-its-pods
  spec: {}
  message: metadata.name may have 40 characters at most
  model: false
- title: a name that no Service may have
  name: 0-zone
  spec: {}
  message: metadata.name must begin with a letter
  model: false
- title: a schedule that is none
  spec: {backup: {schedule: nightly, storage: {volume: {claimName: backups}}}}
  message: spec.backup.schedule
- title: a storage that is none
  spec: {backup: {storage: {}}}
  message: storage needs one of volume and s3
  model: false
- title: two storages at once
  spec: {backup: {storage: {volume: {claimName: a}, s3: {bucket: abc, credentialsSecretRef: {name: b}}}}}
  message: storage needs one of volume and s3
  model: false
- title: a bucket without credentials
  model: false
  spec: {backup: {storage: {s3: {bucket: backups}}}}
  message: s3 needs one of credentialsSecretRef and webIdentity
- title: a retention that keeps none
  spec: {backup: {retention: {last: 0}}}
  message: spec.backup.retention.last
- title: a restore from nowhere
  spec: {bootstrap: {restore: {}}}
  message: bootstrap.restore needs one of backupRef and location
  model: false
- title: a restore from a location without its storage
  spec: {bootstrap: {restore: {location: "s3://backups/zone/one.bck"}}}
  message: bootstrap.restore.location needs bootstrap.restore.storage
  model: false
- title: a restore from what is no backup
  spec: {bootstrap: {restore: {location: "http://example.org/one.bck", storage: {volume: {claimName: a}}}}}
  message: spec.bootstrap.restore.location
- title: a certificate of two sources
  spec: {tls: {enabled: true, secretRef: {name: a}, issuerRef: {name: b}}}
  message: "give the certificate's source once"
  model: false
- title: a name that is none in a certificate
  spec: {tls: {enabled: true, dnsNames: ["a b"]}}
  message: spec.tls.dnsNames
- title: an address that is none in a certificate
  spec: {tls: {enabled: true, ipAddresses: [front.example]}}
  message: spec.tls.ipAddresses
- title: an unknown field
  spec: {replicsa: 3}
  message: 'unknown field "spec.replicsa"'
  model: false
- title: an Ingress without a console
  spec: {console: {enabled: false, ingress: {host: cloud.example}}}
  message: console.ingress needs console.enabled
  model: false
- title: a URL as the host of an Ingress
  spec: {console: {ingress: {host: "https://cloud.example"}}}
  message: spec.console.ingress.host
- title: an import without a source
  spec: {bootstrap: {import: {oneKeySecretRef: {name: old}}}}
  message: bootstrap.import needs one of file and mysql
  model: false
- title: an import of a file without its storage
  spec: {bootstrap: {import: {file: one.db, oneKeySecretRef: {name: old}}}}
  message: need each other
  model: false
- title: an import of a file outside its storage
  spec: {bootstrap: {import: {file: ../one.db, storage: {volume: {claimName: old}}, oneKeySecretRef: {name: old}}}}
  message: spec.bootstrap.import.file
- title: an import without the old key
  spec: {bootstrap: {import: {file: one.db, storage: {volume: {claimName: old}}}}}
  message: spec.bootstrap.import.oneKeySecretRef
- title: both an import and a restore
  spec:
    bootstrap:
      restore: {backupRef: {name: old}}
      import: {file: one.db, storage: {volume: {claimName: old}}, oneKeySecretRef: {name: old}}
  message: only one of restore and import
  model: false
- title: a standby that is also restored
  spec:
    standby: {zoneName: primary, storage: {volume: {claimName: archive}}}
    bootstrap: {restore: {backupRef: {name: nightly}}}
  message: spec takes only one of standby and bootstrap
  model: false
- title: a standby whose own archive is in another store
  spec:
    standby: {zoneName: primary, storage: {s3: {bucket: first, credentialsSecretRef: {name: s3}}}}
    archive: {storage: {s3: {bucket: second, endpoint: "https://other", credentialsSecretRef: {name: s3}}}}
  message: need the same endpoint, region and Secrets
  model: false
- title: a volume over the operator's own
  spec: {pods: {volumes: [{name: a, mountPath: /etc/one/auth, emptyDir: {}}]}}
  message: mountPath must be a directory below /mnt
- title: a volume that leaves /mnt
  spec: {pods: {volumes: [{name: a, mountPath: /mnt/../etc, emptyDir: {}}]}}
  message: mountPath must be a directory below /mnt
- title: a volume of no allowed type
  spec: {pods: {volumes: [{name: a, mountPath: /mnt/a}]}}
  message: other types, such as hostPath and projected, are not allowed
  model: false
- title: a variable with two values
  spec: {pods: {env: [{name: A, value: a, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}}
  message: give only one of value and valueFrom
  model: false
- title: pods of root
  spec: {pods: {runAsUser: 0}}
  message: spec.pods.runAsUser
- title: a node label that is greater than a word
  spec:
    scheduling:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: cores, operator: Gt, values: [many]}]}]
  message: Gt and Lt need one value
  model: false
- title: a bucket with both keys and an identity
  spec: {backup: {storage: {s3: {bucket: backups, credentialsSecretRef: {name: s3}, webIdentity: {}}}}}
  message: s3 needs one of credentialsSecretRef and webIdentity
  model: false
- title: a standby whose archive has another role
  spec:
    standby: {zoneName: first, storage: {s3: {bucket: first, webIdentity: {roleArn: "arn:a"}}}}
    archive: {storage: {s3: {bucket: second, webIdentity: {roleArn: "arn:b"}}}}
  message: the buckets of standby and archive need the same
  model: false
- title: fields to ignore in a plain backup
  spec: {bootstrap: {restore: {backupRef: {name: now}, ignore: [ldap]}}}
  message: ignore needs a sealed backup
  model: false
- title: a class without a load balancer
  spec: {endpoint: {loadBalancerClass: example.org/lb}}
  message: loadBalancerClass needs
  model: false
- title: source ranges without a load balancer
  spec: {endpoint: {type: NodePort, loadBalancerSourceRanges: [192.0.2.0/24]}}
  message: loadBalancerSourceRanges needs
  model: false
- title: an IP family twice
  spec: {endpoint: {ipFamilies: [IPv4, IPv4]}}
  message: must differ
  model: false
- title: one pinned address for two IP families
  spec: {endpoint: {type: LoadBalancer, ipFamilies: [IPv4, IPv6], metallb: {address: 192.0.2.1}}}
  message: one address for each IP family
  model: false
- title: two pinned addresses that may get one IP family
  spec: {endpoint: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack, metallb: {address: "192.0.2.1,2001:db8::1"}}}
  message: one address for each IP family
  model: false
- title: no name server
  spec: {pods: {dnsPolicy: None}}
  message: dnsPolicy None needs
  model: false
- title: a second line in an option of the resolver
  spec: {pods: {dnsConfig: {options: [{name: ndots, value: "1\nnameserver 192.0.2.1"}]}}}
  message: dnsConfig.options
