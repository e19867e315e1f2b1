"""The leader's background loops: sending orders, monitoring hosts and datastores, placing VMs.

All their state is in the tables, so the next leader continues from there. They decide nothing
themselves: decisions are functions of ``oned.resources``, and take the same path as API calls.

``controller`` starts the loops as ``tasks`` in each term. ``sample_relay`` and ``host_probe``
run on every server.

- orders: ``sender``, ``recorder``, ``slots``, ``links``, ``pace``, ``drivers``
- hosts: ``monitor``, ``host_fencing``, ``evacuator``, ``firewalls``, ``zombies``
- placement: ``scheduler``, ``rescheduler``, ``planner``
- queued work: ``backups``, ``scheduled_actions``, ``guest_commands``, ``network_updater``,
  ``hook_runner``, ``records``
- the zone: ``activator``, ``data_migrations``, ``retention``, ``markets``, ``metrics``
"""

from oned.controller.controller import FOLLOWED, Controller
from oned.controller.metrics import Metrics

__all__ = ["FOLLOWED", "Controller", "Metrics"]
