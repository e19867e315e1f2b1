"""The OpenNebula front-end daemon in Python, made highly available by Raft.

A *zone* is the control plane of one cloud: a few *servers*, each an ``oned`` process with its own
copy of the database. Their leader executes all changes, and sends *orders* to the *agent* on each
*host*, a machine that runs VMs.

ARCHITECTURE.md lists the packages, and the modules beside them are shared helpers. Begin reading at
``server.assembly``, which wires a server together, or at ``api.dispatcher`` to follow a call.
"""

from oned import compat

__version__ = "0.7.0.dev0"

compat.install()
