"""Plans the supporting objects: certificates, oned.conf, the console and NetworkPolicies."""
