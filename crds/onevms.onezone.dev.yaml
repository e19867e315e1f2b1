# Generated from the models of onezone-operator: change those, then `make crds`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: onevms.onezone.dev
spec:
  group: onezone.dev
  names:
    kind: OneVM
    listKind: OneVMList
    plural: onevms
    singular: onevm
    categories:
    - opennebula
    - onefixtures
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        description: A virtual machine of a zone, which is managed with a user's login.
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The VM as it should be. What is absent comes from its template.
            required:
            - zoneRef
            - loginSecretRef
            - template
            type: object
            x-kubernetes-validations:
            - message: 'zoneRef cannot be changed: delete the resource and create another'
              rule: has(self.zoneRef) == has(oldSelf.zoneRef) && (!has(self.zoneRef) || self.zoneRef ==
                oldSelf.zoneRef)
            - message: 'name cannot be changed: delete the resource and create another'
              rule: has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name == oldSelf.name)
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
                  namespace:
                    maxLength: 63
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                    description: Its namespace, if that is another one. This needs loginSecretRef, and
                      the OneZone must list the resource's namespace in spec.tenantNamespaces.
              name:
                maxLength: 128
                minLength: 1
                type: string
                description: The object's name in the zone; metadata.name when absent.
              adopt:
                default: false
                description: Take over an existing object of this name. Without it, such an object is
                  left alone.
                type: boolean
              deletionPolicy:
                default: Keep
                description: What happens to the object when this resource is deleted. Delete waits until
                  nothing uses the object.
                enum:
                - Keep
                - Delete
                type: string
              prune:
                default: false
                description: 'Take back whatever leaves this spec: remove the attribute, or give the field
                  the value of a new object. Without it, only rights and keys are taken back, and status.left
                  lists the rest.'
                type: boolean
              paused:
                default: false
                description: The operator updates the status, and neither changes nor deletes the object.
                type: boolean
              attributes:
                description: 'Attributes of the object''s template, by name: a value, a map for a vector,
                  a list for a repeated attribute, or [] for one that must be absent. Any value can be
                  {secretKeyRef: {name, key}}.'
                maxProperties: 256
                type: object
                additionalProperties:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
              owner:
                maxLength: 253
                minLength: 1
                type: string
                description: The user who owns it. A new object belongs to oneadmin.
              group:
                maxLength: 253
                minLength: 1
                type: string
                description: Its group. A new object belongs to the group oneadmin.
              permissions:
                maxLength: 3
                pattern: ^[0-7]{3}$
                type: string
                description: 'Three octal digits in quotes, for owner, group and others: use is 4, manage
                  2, admin 1.'
              loginSecretRef:
                description: A Secret with the keys username and password, which may be a token. The resource
                  has that user's rights, and a new object belongs to that user.
                required:
                - name
                type: object
                properties:
                  name:
                    description: Name of the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
              template:
                description: The VM template from which it is created. Later edits of the template do
                  not change it.
                maxLength: 253
                minLength: 1
                type: string
              running:
                default: true
                description: Whether it runs. A guest that powers itself off is started again.
                type: boolean
              cpu:
                maximum: 1000000
                minimum: 0.01
                type: number
                description: Its share of a host's CPUs.
              vcpus:
                maximum: 2147483647
                minimum: 1
                type: integer
                description: Number of CPUs that the guest sees.
              memoryMB:
                maximum: 2147483647
                minimum: 1
                type: integer
                description: Its memory.
              diskMB:
                maximum: 2147483647
                minimum: 1
                type: integer
                description: Size of its first disk, which can only grow.
              networks:
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
                description: All its NICs.
                items:
                  description: A NIC.
                  required:
                  - name
                  type: object
                  properties:
                    name:
                      description: Its network.
                      maxLength: 253
                      minLength: 1
                      type: string
                    ip:
                      maxLength: 15
                      pattern: ^((0|[1-9][0-9]*)\.){3}(0|[1-9][0-9]*)$
                      type: string
                      description: Its IPv4 address; the zone chooses one when absent.
              securityGroups:
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
                description: All security groups of each NIC, instead of those of its network.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
              forwards:
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
                description: All forwards to it. The login must be allowed to manage the gateway.
                items:
                  description: Leads from ports of a gateway's public address, or from a whole address,
                    to the VM.
                  type: object
                  properties:
                    protocol:
                      description: TCP when absent. ALL leases a whole public address, and has no ports.
                      enum:
                      - TCP
                      - UDP
                      - ALL
                      type: string
                    port:
                      maximum: 65535
                      minimum: 1
                      type: integer
                      description: The public port, or the first of a range.
                    lastPort:
                      maximum: 65535
                      minimum: 1
                      type: integer
                      description: The last public port of a range.
                    targetPort:
                      maximum: 65535
                      minimum: 1
                      type: integer
                      description: The VM's port, or the first one; the same as port when absent.
                    publicIP:
                      maxLength: 15
                      pattern: ^((0|[1-9][0-9]*)\.){3}(0|[1-9][0-9]*)$
                      type: string
                      description: For ALL, the address to lease; the zone chooses one when absent.
                    network:
                      maxLength: 253
                      minLength: 1
                      type: string
                      description: The network of the VM's NIC; the first one with a gateway to the outside
                        when absent.
              context:
                description: 'Items that are added to the template''s CONTEXT. A value can be {secretKeyRef:
                  {name, key}}.'
                maxProperties: 256
                type: object
                additionalProperties:
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
              allowRestart:
                maxLength: 64
                type: string
                description: Set it to status.restart.token to allow that one restart.
              whenTerminated:
                default: Report
                description: What happens if the VM is terminated in the zone. Recreate starts with new
                  disks.
                enum:
                - Report
                - Recreate
                type: string
          status:
            description: Observed state of the VM.
            type: object
            properties:
              observedGeneration:
                description: Generation of the spec that this describes.
                type: integer
              id:
                type: integer
                description: The object's ID in the zone.
              state:
                maxLength: 64
                type: string
                description: The object's state in the zone.
              message:
                description: What the resource waits for, why it is refused, or the zone's warnings.
                maxLength: 1024
                type: string
              history:
                maxLength: 64
                type: string
                description: Identifies the zone's database that id and creation refer to. A restore changes
                  it.
              creation:
                description: Present while the object is being created.
                required:
                - attempts
                - time
                - lastID
                type: object
                properties:
                  attempts:
                    description: Calls that were not refused, and so may have created it.
                    type: integer
                  time:
                    description: When the last one was made.
                    format: date-time
                    type: string
                  lastID:
                    description: The highest ID of this kind before the first one.
                    type: integer
              applied:
                maxLength: 64
                type: string
                description: Identifies the versions of the spec and its Secrets that were last in force.
                  A difference from those is drift.
              normalized:
                description: Values that the zone stores in another form, or encrypted, each with a keyed
                  digest of both forms.
                type: object
                additionalProperties:
                  maxLength: 64
                  type: string
              record:
                description: What was applied to the object.
                type: object
                properties:
                  fields:
                    description: Those that the object may still have.
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      type: string
                  rights:
                    description: Those of them that are taken back even without spec.prune.
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      type: string
                  reverted:
                    description: The latest that were taken back. They are taken back again after a restore.
                    type: array
                    x-kubernetes-list-type: atomic
                    items:
                      type: string
              left:
                type: array
                x-kubernetes-list-type: atomic
                description: What has left the spec, and is still in the zone.
                items:
                  type: string
              lostID:
                type: integer
                description: The ID that the object had before a restore removed it.
              predecessors:
                type: array
                x-kubernetes-list-type: atomic
                description: The resources whose object this one has taken over, or will take over.
                items:
                  type: string
              declaredBy:
                type: string
                description: 'With deletionPolicy Delete: the Kustomization, Application or release that
                  applies it.'
              handoverTime:
                format: date-time
                type: string
                description: When a deletion stops waiting for a resource that takes the object over.
              abandonTime:
                format: date-time
                type: string
                description: When a deletion stops waiting for an unavailable zone, and keeps the object.
              conditions:
                description: Ready, Reconciled, Reconciling and Stalled.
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
              host:
                maxLength: 253
                type: string
                description: The host that it is on.
              addresses:
                type: array
                x-kubernetes-list-type: atomic
                description: The IP addresses of its NICs.
                items:
                  maxLength: 253
                  type: string
              forwards:
                type: array
                x-kubernetes-list-type: atomic
                description: The public side of each forward, such as 192.0.2.7:8080/TCP, if spec.forwards
                  is set.
                items:
                  maxLength: 253
                  type: string
              restart:
                description: Present while a change waits for a restart.
                required:
                - change
                type: object
                properties:
                  change:
                    description: The fields that cannot change while the guest runs, with their old and
                      new values.
                    maxLength: 1024
                    type: string
                  token:
                    description: The value for spec.allowRestart. Each restart has a new one. Empty once
                      it is used.
                    maxLength: 64
                    type: string
                  error:
                    description: Why the zone refused this change during the last restart.
                    maxLength: 1024
                    type: string
              terminatedID:
                type: integer
                description: The ID of the terminated VM that this one replaces.
            default:
              observedGeneration: 0
        required:
        - spec
        x-kubernetes-validations:
        - rule: '!has(self.spec.zoneRef.__namespace__) || has(self.spec.loginSecretRef)'
          message: zoneRef.namespace needs loginSecretRef
        - rule: has(self.spec.loginSecretRef) == has(oldSelf.spec.loginSecretRef)
          message: 'loginSecretRef cannot be added or removed: delete the resource and create another'
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Zone
      type: string
      jsonPath: .spec.zoneRef.name
    - name: ID
      type: integer
      jsonPath: .status.id
    - name: State
      type: string
      jsonPath: .status.state
    - name: Host
      type: string
      jsonPath: .status.host
    - name: Address
      type: string
      jsonPath: .status.addresses[0]
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Status
      type: string
      jsonPath: .status.message
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      priority: 1
    - name: Deletion
      type: string
      jsonPath: .spec.deletionPolicy
      priority: 1
