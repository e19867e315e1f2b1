"""Handles the events of hosts that affect several resources: results, failures and moves.

Begin with ``results``.

- ``results`` passes the result of an order to the resource that waits for it
- ``cluster_changes`` propagates a cluster's changes to its hosts, and a host's to its VMs
- ``group_locks`` records which host may change a shared LVM volume group
- ``fencing`` isolates a failed host, so that its VMs can restart elsewhere
"""
