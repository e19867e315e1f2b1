"""The keeper: the process of root's that runs a host's gateways. See ``oned.agent.gateways``.

Its death stops no gateway, and the next keeper adopts the namespaces and programs that it finds.

__main__   starts it in the background, in place of another version
loop       follows the wanted state, and applies the guard's decisions
mailbox    the files that it shares with agents
instance   one gateway: its namespace, configuration and programs
links      the interfaces in its namespace
namespace  runs code and programs in a network namespace
daemon     a program that is kept running
probes     asks by ARP who else is on a gateway's networks
"""
