apiVersion: v2
name: onezone-operator
description: Runs OpenNebula front-end zones (OneZone), highly available, on Kubernetes
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.29.0-0"
keywords: [opennebula, raft, high-availability, operator]
