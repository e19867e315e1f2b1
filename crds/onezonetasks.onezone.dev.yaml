# Generated from the models of onezone-operator: change those, then `make crds`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: onezonetasks.onezone.dev
spec:
  group: onezone.dev
  names:
    kind: OneZoneTask
    listKind: OneZoneTaskList
    plural: onezonetasks
    singular: onezonetask
    shortNames:
    - ozt
    categories:
    - opennebula
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        description: One operation on a zone, such as a transfer of leadership or the restore of a backup.
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: What to do. Only confirm can be changed later.
            required:
            - zoneRef
            - type
            type: object
            x-kubernetes-validations:
            - message: 'zoneRef cannot be changed: delete the task and make another'
              rule: has(self.zoneRef) == has(oldSelf.zoneRef) && (!has(self.zoneRef) || self.zoneRef ==
                oldSelf.zoneRef)
            - message: 'type cannot be changed: delete the task and make another'
              rule: has(self.type) == has(oldSelf.type) && (!has(self.type) || self.type == oldSelf.type)
            - message: 'server cannot be changed: delete the task and make another'
              rule: has(self.server) == has(oldSelf.server) && (!has(self.server) || self.server == oldSelf.server)
            - message: 'despite cannot be changed: delete the task and make another'
              rule: has(self.despite) == has(oldSelf.despite) && (!has(self.despite) || self.despite ==
                oldSelf.despite)
            - message: 'keepVolume cannot be changed: delete the task and make another'
              rule: has(self.keepVolume) == has(oldSelf.keepVolume) && (!has(self.keepVolume) || self.keepVolume
                == oldSelf.keepVolume)
            - message: 'backupRef cannot be changed: delete the task and make another'
              rule: has(self.backupRef) == has(oldSelf.backupRef) && (!has(self.backupRef) || self.backupRef
                == oldSelf.backupRef)
            - message: 'location cannot be changed: delete the task and make another'
              rule: has(self.location) == has(oldSelf.location) && (!has(self.location) || self.location
                == oldSelf.location)
            - message: 'archive cannot be changed: delete the task and make another'
              rule: has(self.archive) == has(oldSelf.archive) && (!has(self.archive) || self.archive ==
                oldSelf.archive)
            - message: 'rollBackAccounts cannot be changed: delete the task and make another'
              rule: has(self.rollBackAccounts) == has(oldSelf.rollBackAccounts) && (!has(self.rollBackAccounts)
                || self.rollBackAccounts == oldSelf.rollBackAccounts)
            - message: 'recoveryKeySecretRef cannot be changed: delete the task and make another'
              rule: has(self.recoveryKeySecretRef) == has(oldSelf.recoveryKeySecretRef) && (!has(self.recoveryKeySecretRef)
                || self.recoveryKeySecretRef == oldSelf.recoveryKeySecretRef)
            - message: 'ttlSecondsAfterFinished cannot be changed: delete the task and make another'
              rule: has(self.ttlSecondsAfterFinished) == has(oldSelf.ttlSecondsAfterFinished) && (!has(self.ttlSecondsAfterFinished)
                || self.ttlSecondsAfterFinished == oldSelf.ttlSecondsAfterFinished)
            - message: 'confirm cannot be taken back: delete the task'
              rule: self.confirm || !oldSelf.confirm
            - message: 'type ReplaceServer needs server: the name of the server to replace'
              rule: self.type != 'ReplaceServer' || has(self.server)
            - message: type Restore needs one of backupRef and location, or archive
              rule: self.type != 'Restore' || [has(self.backupRef), has(self.location), has(self.archive)].exists_one(it,
                it)
            - message: 'despite belongs to type HandOver, and needs server: the one that is to lead'
              rule: '!has(self.despite) || (self.type == ''HandOver'' && has(self.server))'
            - message: keepVolume belongs to type ReplaceServer
              rule: self.type == 'ReplaceServer' || !has(self.keepVolume)
            - message: archive belongs to type Restore
              rule: self.type == 'Restore' || !has(self.archive)
            - message: recoveryKeySecretRef belongs to type Restore
              rule: self.type == 'Restore' || !has(self.recoveryKeySecretRef)
            - message: rollBackAccounts belongs to type Restore
              rule: self.type == 'Restore' || !has(self.rollBackAccounts)
            - message: backupRef and location belong to type Restore
              rule: self.type == 'Restore' || (!has(self.location) && !has(self.backupRef))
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
              type:
                description: 'HandOver: transfer leadership. ReleaseLeader: no longer keep a leader despite
                  its impairments. ReplaceServer: give a server a new, empty volume. RecoverQuorum: rebuild
                  a zone that lost most of its servers from one that is left. Restore: replace the zone''s
                  content with a backup, or with a point in its archive. The last two show in status.preview
                  what they would do, and wait for confirm.'
                enum:
                - HandOver
                - ReplaceServer
                - RecoverQuorum
                - Restore
                - ReleaseLeader
                type: string
              server:
                maxLength: 63
                minLength: 1
                type: string
                description: 'Name of a server. HandOver: the new leader; the best server when absent.
                  ReplaceServer: the server to replace. RecoverQuorum: the server to rebuild from; the
                  one with the most recent log when absent. Restore: the server to restore on first; the
                  first server when absent.'
              despite:
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
                description: 'HandOver: the impairments despite which server is to lead. The zone keeps
                  it until a task ReleaseLeader, or a switchover to another server. Without this, an impaired
                  server hands over again if another is fitter.'
                items:
                  enum:
                  - address
                  - api_port
                  - database
                  - no_hosts
                  - hosts
                  - clock
                  - peers
                  - cpu
                  - disk_speed
                  - disk_space
                  - key
                  - hook_script
                  - settings
                  - cleartext
                  - descriptors
                  - all
                  type: string
              keepVolume:
                type: boolean
                description: 'ReplaceServer: keep the old PersistentVolume, whatever its reclaim policy.'
              backupRef:
                description: 'Restore: the backup.'
                required:
                - name
                type: object
                properties:
                  name:
                    description: Name of the OneZoneBackup.
                    maxLength: 253
                    minLength: 1
                    type: string
              location:
                maxLength: 1024
                minLength: 8
                pattern: ^(file:///|s3://).+$
                type: string
                description: 'Restore: URL of the backup''s file, file:///… or s3://….'
              archive:
                description: 'Restore: a point in time, in the zone''s spec.archive.'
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
                    description: 'Restore the changes up to this time, in RFC 3339 with its offset: 2026-03-01T14:30:00Z.'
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
                    description: The history that has the point. Each restore or rebuild of a zone begins
                      a new one.
              recoveryKeySecretRef:
                description: 'Restore: Secret with the key recovery_key, for a sealed backup or an encrypted
                  archive. The zone keeps its spec and its Secrets.'
                required:
                - name
                type: object
                properties:
                  name:
                    description: Name of the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
              rollBackAccounts:
                type: boolean
                description: 'Restore, of a federation''s master: do not take the newer accounts of the
                  slaves. Wait for "onezone federation resume --roll-back", which gives all zones those
                  of the backup.'
              confirm:
                default: false
                description: Carry out what status.preview shows. Without it RecoverQuorum and Restore
                  change nothing.
                type: boolean
              ttlSecondsAfterFinished:
                maximum: 31536000
                minimum: 0
                type: integer
                description: Seconds after which a finished task is deleted; it is kept when absent.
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
              preview:
                description: What will be done, and what may be lost.
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
                items:
                  maxLength: 1024
                  type: string
              server:
                maxLength: 253
                type: string
                description: The server that it was started for.
              serverId:
                type: integer
                description: 'ReplaceServer: the id that the server had in the zone.'
              volumeUID:
                maxLength: 253
                type: string
                description: 'ReplaceServer: uid of the PVC that the server had. Restore: that of its
                  empty PVC, which is replaced by one beside the backup.'
              keptVolume:
                maxLength: 253
                type: string
                description: 'ReplaceServer: the PersistentVolume that was kept.'
              formerLeader:
                maxLength: 253
                type: string
                description: 'HandOver: the leader when it was started.'
              formerTerm:
                type: integer
                description: 'HandOver: the term when it was started.'
              location:
                maxLength: 1024
                type: string
                description: 'Restore: the backup that it was started with.'
              history:
                maxLength: 40
                pattern: ^[0-9a-z]{1,8}(-[0-9a-f]{8}){2}(\.[0-9]+)?$
                type: string
                description: 'Restore: the history in the archive that it was started with.'
            default:
              observedGeneration: 0
        required:
        - spec
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Zone
      type: string
      jsonPath: .spec.zoneRef.name
    - name: Type
      type: string
      jsonPath: .spec.type
    - name: Server
      type: string
      jsonPath: .spec.server
    - name: Succeeded
      type: string
      jsonPath: .status.conditions[?(@.type=="Succeeded")].status
    - name: Status
      type: string
      jsonPath: .status.message
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Confirmed
      type: boolean
      jsonPath: .spec.confirm
      priority: 1
