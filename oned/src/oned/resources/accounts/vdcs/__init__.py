"""Virtual data centers: they give groups access to clusters, hosts, datastores and networks."""

from oned.resources.accounts.vdcs.methods import register

__all__ = ["register"]
