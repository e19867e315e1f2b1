# Generated from the models of onezone-operator: change those, then `make crds`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: onezonebackups.onezone.dev
spec:
  group: onezone.dev
  names:
    kind: OneZoneBackup
    listKind: OneZoneBackupList
    plural: onezonebackups
    singular: onezonebackup
    shortNames:
    - ozb
    categories:
    - opennebula
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        description: One backup of a zone, taken from a follower and stored in a volume or a bucket.
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: What to back up, and where to. Only deletionPolicy can be changed later.
            required:
            - zoneRef
            type: object
            x-kubernetes-validations:
            - message: 'zoneRef cannot be changed: make another backup'
              rule: has(self.zoneRef) == has(oldSelf.zoneRef) && (!has(self.zoneRef) || self.zoneRef ==
                oldSelf.zoneRef)
            - message: 'storage cannot be changed: make another backup'
              rule: has(self.storage) == has(oldSelf.storage) && (!has(self.storage) || self.storage ==
                oldSelf.storage)
            - message: 'verify cannot be changed: make another backup'
              rule: has(self.verify) == has(oldSelf.verify) && (!has(self.verify) || self.verify == oldSelf.verify)
            - message: 'timeoutSeconds cannot be changed: make another backup'
              rule: has(self.timeoutSeconds) == has(oldSelf.timeoutSeconds) && (!has(self.timeoutSeconds)
                || self.timeoutSeconds == oldSelf.timeoutSeconds)
            properties:
              zoneRef:
                description: The zone.
                required:
                - name
                type: object
                properties:
                  name:
                    description: Name of the OneZone.
                    maxLength: 253
                    minLength: 1
                    type: string
              storage:
                description: Where it is stored; the zone's spec.backup.storage when absent.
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
                        description: Name of the PVC. The operator creates only the default one, and deletes
                          none.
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
                            description: 'The role to assume. The chart''s allowed.roles must list it.
                              Absent: a webhook injects the token, AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE,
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
                            description: 'URL of the token service. Absent: the store''s endpoint, or
                              else Amazon''s service in the bucket''s region. The chart''s allowed.tokenServices
                              must list it.'
                      caSecretRef:
                        description: CA certificate of the store and its token service; the CAs of the
                          image when absent.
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
              verify:
                default: true
                description: Verify the backup by starting a server on it.
                type: boolean
              timeoutSeconds:
                default: 3600
                description: Seconds that one attempt may take. There are three, each on another server
                  if there is one.
                maximum: 86400
                minimum: 60
                type: integer
              deletionPolicy:
                default: Retain
                description: 'What happens to the file when the zone''s retention policy deletes the backup.
                  Delete: the file is deleted first. Retain: it is kept. If you delete the OneZoneBackup
                  yourself, the file is kept.'
                enum:
                - Retain
                - Delete
                type: string
          status:
            description: Progress and result.
            type: object
            properties:
              observedGeneration:
                description: Generation of the spec that this describes.
                type: integer
              startedAt:
                format: date-time
                type: string
                description: When it was started.
              completedAt:
                format: date-time
                type: string
                description: When it finished.
              message:
                description: What it waits for, or the result.
                maxLength: 1024
                type: string
              conditions:
                description: Succeeded, which is Unknown until the request has finished; Reconciled, Reconciling
                  and Stalled.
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
              attempts:
                description: Attempts so far, including the current one.
                type: integer
              server:
                maxLength: 253
                type: string
                description: The server that it is taken from.
              tried:
                description: Servers of earlier attempts.
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
                items:
                  maxLength: 253
                  type: string
              storage:
                description: Where it is stored.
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
                        description: Name of the PVC. The operator creates only the default one, and deletes
                          none.
                        maxLength: 253
                        minLength: 1
                        type: string
                      path:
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
                            description: 'The role to assume. The chart''s allowed.roles must list it.
                              Absent: a webhook injects the token, AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE,
                              as on EKS.'
                          audience:
                            description: Audience of the token for roleArn. The chart's allowed.tokenAudiences
                              must list it.
                            maxLength: 253
                            minLength: 1
                            type: string
                          stsEndpoint:
                            maxLength: 512
                            pattern: ^https?://([A-Za-z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~/-]*)?$
                            type: string
                            description: 'URL of the token service. Absent: the store''s endpoint, or
                              else Amazon''s service in the bucket''s region. The chart''s allowed.tokenServices
                              must list it.'
                      caSecretRef:
                        description: CA certificate of the store and its token service; the CAs of the
                          image when absent.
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
                            description: Key in the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
              location:
                maxLength: 1024
                type: string
                description: URL of the file.
              zoneUUID:
                maxLength: 253
                type: string
                description: UUID of the zone.
              history:
                maxLength: 253
                type: string
                description: The zone's history, which changes with each restore or rebuild.
              index:
                type: integer
                description: The last log entry in it.
              size:
                type: integer
                description: Size of the file, in bytes.
              sha256:
                maxLength: 64
                type: string
                description: Checksum of the file.
              verified:
                description: Whether a server started successfully on the backup.
                type: boolean
            default:
              observedGeneration: 0
        required:
        - spec
        x-kubernetes-validations:
        - rule: size(self.metadata.name) <= 54
          message: 'metadata.name may have 54 characters at most: names of Jobs are made from it'
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Zone
      type: string
      jsonPath: .spec.zoneRef.name
    - name: Succeeded
      type: string
      jsonPath: .status.conditions[?(@.type=="Succeeded")].status
    - name: Verified
      type: boolean
      jsonPath: .status.verified
    - name: Size
      type: integer
      jsonPath: .status.size
    - name: Server
      type: string
      jsonPath: .status.server
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Location
      type: string
      jsonPath: .status.location
      priority: 1
    - name: Status
      type: string
      jsonPath: .status.message
      priority: 1
