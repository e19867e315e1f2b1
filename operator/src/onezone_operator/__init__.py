"""The Kubernetes operator for OneZone."""

from onezone_operator import aliases

aliases.install()
