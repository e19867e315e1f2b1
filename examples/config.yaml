# A zone with its own oned.conf attributes. `oned config` prints all of them with their defaults.
# A change restarts the servers one by one. A mistake restarts none: see the condition ConfigInSync.
apiVersion: onezone.dev/v1alpha1
kind: OneZone
metadata:
  name: configured
spec:
  replicas: 3
  storage:
    size: 1Gi
  endpoint:
    type: NodePort
  config:
    DEFAULT_UMASK: "077"  # in quotes, or YAML reads it as 63
    VM_SUBMIT_ON_HOLD: true
    SHUTDOWN_TIMEOUT: 300
    # A vector is a map.
    VNC_PORTS:
      START: 6000
    # A repeated attribute is a list, which replaces the default one.
    USER_ENCRYPTED_ATTR: [SSH_PRIVATE_KEY, SSH_PASSPHRASE, API_TOKEN]
    # Any value can come from a Secret that the chart's allowed.secrets lists:
    # MAC_PREFIX:
    #   secretKeyRef: {name: onezone-site, key: mac-prefix}
