"""The leader's background loops: sending orders, monitoring hosts and datastores, placing VMs.

All their lasting state is in the tables, so the next leader continues from there. They change the
tables only through decisions: functions, mostly of ``oned.resources``, that ``Changes.decide`` runs
as a transaction, in the same way as an API call.

A method named ``follow...`` or ``..._changed`` tells a loop about a changed row.

Begin with ``controller``, which starts the loops as ``tasks`` in each term. ``sample_relay`` and
``host_probe`` run on every server.

- orders: ``sender``, ``recorder``, ``batcher``, ``slots``, ``links``, ``pace``, ``drivers``,
  ``group_locks``
- hosts: ``monitor``, ``checker``, ``examination``, ``host_fencing``, ``evacuator``, ``firewalls``,
  ``lost_vms``, ``journal_cleaner``, ``key_remover``
- placement: ``scheduler``, ``rescheduler``, ``planner``
- queued work: ``backups``, ``scheduled_actions``, ``guest_commands``, ``network_updater``,
  ``hook_runner``, ``records``
- after an import or a restore: ``activator``, ``witnesses``, ``comparer``, ``backup_survey``
- the zone: ``converter``, ``data_migrations``, ``retention``, ``leap_recorder``, ``markets``,
  ``price_recorder``, ``metrics``
"""

from oned.controller.controller import FOLLOWED, Controller
from oned.controller.metrics import Metrics

__all__ = ["FOLLOWED", "Controller", "Metrics"]
