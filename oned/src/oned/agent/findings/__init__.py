"""Pure functions that evaluate the facts about one host.

They return *host findings*: messages that each describe a problem and, where possible, its fix.

readiness  the conditions that every report checks; begin reading here
setup      versions, groups, qemu.conf and confinement
storage    the directories of datastores
networks   bridges, physical devices and MTUs
topology   changes to interfaces that would cut the host off
firewalls  the host's own rules, for bridges and VXLAN

``oned.agent.checking`` gathers the facts, and ``oned.resources.checks`` compares hosts.
"""
