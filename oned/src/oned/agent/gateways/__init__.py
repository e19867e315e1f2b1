"""Runs a host's gateways: network namespaces with nftables, dnsmasq and keepalived.

The work is split between two processes:

- The agent connects a gateway's *ports* (veth pairs) to the bridges of its networks, and passes
  its wanted state on. Begin reading at ``reconciler``.
- The *gateway keeper* is one process of root's on each host that has gateways. It outlives agents,
  builds the namespaces, and restarts their programs. It is ``oned.agent.linux.keeper``.

The two hosts of a gateway speak VRRP by unicast, over a *control link* on each side: a macvlan
device with a MAC address of its own, which ignores everyone but the other host. So the VRRP ID can
be the same for all gateways, and one broken network does not make both hosts active.

``guard`` decides when a host must not answer for a gateway's addresses. The names, the validation
and the programs' configurations are in ``oned.agent.formats``.
"""
