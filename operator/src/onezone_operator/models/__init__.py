"""Data only: the custom resources, their CRDs, and the facts that are observed about a zone."""
