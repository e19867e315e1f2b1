"""Data only: the custom resources, their CRDs, and the facts that are observed about a zone."""

from onezone_operator import compat

compat.install(__name__)
