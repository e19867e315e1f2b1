"""What VMs and hosts have used: monitoring, accounting and showback.

A *load sample* is the load of a host or VM at one time. Begin with ``sampling``, which derives
samples from a host's report; ``monitoring`` serves them. ``accounting`` records each VM's owner and
size over time, and computes the showback, its monthly cost. ``simulation`` makes up the usage of
dummy hosts and datastores.
"""
