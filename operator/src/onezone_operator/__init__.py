"""The Kubernetes operator for OneZone."""

from onezone_operator import compat

compat.install(__name__)
