# Generated from the models of onezone-operator: change those, then `make crds`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: onenetworks.onezone.dev
spec:
  group: onezone.dev
  names:
    kind: OneNetwork
    listKind: OneNetworkList
    plural: onenetworks
    singular: onenetwork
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
        description: A virtual network of a zone.
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The network as it should be. Its driver is the attribute VN_MAD.
            required:
            - zoneRef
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
              clusters:
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
                description: All clusters that it is in. A new object is in the default cluster.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
              addressRanges:
                maxItems: 256
                type: array
                x-kubernetes-list-type: atomic
                description: All its address ranges. Any other is removed once it has no leases.
                items:
                  description: Consecutive addresses. Type and first addresses identify a range.
                  required:
                  - size
                  type: object
                  properties:
                    type:
                      description: Which addresses a lease has; IP4 when absent.
                      enum:
                      - IP4
                      - IP6
                      - IP6_STATIC
                      - IP4_6
                      - IP4_6_STATIC
                      - ETHER
                      type: string
                    ip:
                      maxLength: 45
                      minLength: 1
                      type: string
                      description: The first IPv4 address.
                    ip6:
                      maxLength: 45
                      minLength: 1
                      type: string
                      description: The first static IPv6 address.
                    mac:
                      pattern: ^[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}$
                      type: string
                      description: The first MAC address; the zone chooses one when absent.
                    size:
                      description: Number of addresses.
                      minimum: 1
                      type: integer
                    attributes:
                      description: Other items of the range, such as GATEWAY or PREFIX_LENGTH.
                      maxProperties: 256
                      type: object
                      additionalProperties:
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
              securityGroups:
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
                description: 'The security groups of its NICs. Unset: default, which lets in SSH, ping
                  and own VMs.'
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
              gateway:
                description: Its gateway, which needs OneNetwork/GATEWAY_TO=NETWORK in allowed.attributes.
                type: object
                properties:
                  publicNetwork:
                    maxLength: 253
                    minLength: 1
                    type: string
                    description: 'The network in which it leases an address for NAT and forwards. Absent:
                      no way out.'
          status:
            description: Observed state of the object.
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
    - name: ID
      type: integer
      jsonPath: .status.id
    - name: State
      type: string
      jsonPath: .status.state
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
