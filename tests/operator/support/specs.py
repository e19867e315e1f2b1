"""Specs of zones, from plain to full."""

SPECS = {
    "plain": {},
    "full": {
        "replicas": 5,
        "storage": {
            "size": "20Gi",
            "storageClassName": "fast",
            "persistentVolumeClaimRetentionPolicy": {
                "whenDeleted": "Delete",
                "whenScaled": "Delete",
            },
        },
        "endpoint": {
            "type": "LoadBalancer",
            "nodePort": 30263,
            "metallb": {"address": "192.0.2.10", "pool": "front-end"},
            "annotations": {"example.org/owner": "cloud"},
        },
        "resources": {
            "requests": {"cpu": 1, "memory": "512Mi", "ephemeral-storage": "1Gi"},
            "limits": {"cpu": "2", "memory": "1Gi"},
        },
        "scheduling": {
            "spread": "Preferred",
            "topologyKey": "topology.kubernetes.io/zone",
            "nodeSelector": {"role": "front-end"},
            "tolerations": [{"key": "role", "operator": "Exists", "effect": "NoSchedule"}],
            "priorityClassName": "important",
        },
        "raft": {"electionTimeoutMs": 2000, "heartbeatMs": 300},
        "credentialsSecretRef": {"name": "ours"},
        "tls": {"enabled": True, "dnsNames": ["front.example"]},
        "imagePullSecrets": [{"name": "registry"}],
        "networkPolicy": {
            "enabled": True,
            "operatorNamespace": "onezone-system",
            "clientsFrom": [
                {"podSelector": {"matchLabels": {"role": "front-end"}}},
                {"ipBlock": {"cidr": "192.0.2.0/24", "except": ["192.0.2.128/25"]}},
            ],
            "metricsFrom": [
                {
                    "namespaceSelector": {
                        "matchExpressions": [
                            {"key": "team", "operator": "In", "values": ["a", "b"]}
                        ]
                    },
                    "podSelector": {},
                }
            ],
        },
        "backup": {
            "storage": {
                "s3": {
                    "bucket": "front-end",
                    "endpoint": "https://store.example:9000",
                    "credentialsSecretRef": {"name": "store"},
                }
            }
        },
        "logLevel": "debug",
    },
}

PINNED = SPECS | {"plain": {"status": {"tls": {"protocols": "HTTP", "scheme": "http"}}}}
"""The same zones, as long as they keep an image of 0.7."""
