# Every group joins the VDC default, which starts with all networks. This one lists none, so a group
# can use only the networks that it is given.
apiVersion: onezone.dev/v1alpha1
kind: OneVDC
metadata:
  name: default
spec:
  zoneRef: {name: zone}
  prune: true
  adopt: true
  hosts: ["*"]
  datastores: ["*"]
---
apiVersion: onezone.dev/v1alpha1
kind: OneVDC
metadata:
  name: team
spec:
  zoneRef: {name: zone}
  prune: true
  groups: [team]
  networks: [lab]
---
apiVersion: onezone.dev/v1alpha1
kind: OneSecurityGroup
metadata:
  name: web
spec:
  zoneRef: {name: zone}
  prune: true
  group: team
  permissions: "640"
  rules:
    - {direction: Inbound, protocol: TCP, ports: "22,80,443"}
    - {direction: Inbound, protocol: ICMP}
    - {direction: Inbound, protocol: All, network: lab}
    - {direction: Outbound, protocol: All}
