"""SSH trust: which host keys the zone accepts, and which hosts may log in to each other.

A *machine* is a host, a storage host or a backup server, by the name under which the zone reaches
it. To *introduce* a machine is to exchange its keys with all other machines of the zone.

- ``methods``: the API. Begin here.
- ``scripts``: the shell scripts that collect and distribute the machines' keys.

``oned.resources.hosts.ssh_keys`` has the table of host keys.
"""

from oned.resources.trust.methods import register

__all__ = ["register"]
