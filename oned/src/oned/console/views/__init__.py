"""The console's views: the JSON documents that pages subscribe to. Start reading at ``base``.

Each view reads through a ``Viewer``, and so with the logged-in user's rights. Its *view stamp* is a
cheap value that changes whenever the view must be read again. A *list row* is the summary of one
object in a list, and *list groups* are the states or types by which a list can be filtered.
``oned.console.live`` maps names to views.

- ``pools`` declares the lists, ``summaries`` builds their rows, and ``columns`` and ``figures``
  find their search and sort values.
- ``vms``, ``vm_keys``, ``vm_parts``, ``infrastructure``, ``objects`` and ``account`` show single
  objects.
- ``gateways`` shows a network's gateway, and the forwards to a VM.
- ``overview`` is the start page, and ``zone`` shows the servers.
- ``activity`` shows past events, and ``operations`` the work in progress.
- ``task_progress`` follows the work that a call began, and ``failed_tasks`` lists its failures.
- ``availability`` shows which VMs would survive their host.
- ``backups`` shows backup jobs, and which VMs have no recent backup.
- ``graphs`` shows monitoring data, and ``cost`` the monthly bills.
"""
