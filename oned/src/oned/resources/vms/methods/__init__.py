"""The ``one.vm.*`` and ``one.vmpool.*`` methods, except those that an operation declares.

Each module's ``register`` declares its API methods with their handlers. Begin with ``actions``.

actions       create and change a VM, with ``one.vm.action``
views         read VMs, with ``display``, ``search`` and ``progress``
outcomes      tells what became of a call, which ``endings`` finds in the log
*_methods     VM groups, migrations, NICs, scheduled actions and security groups
idle_updates  warns of an update that has no effect
due_actions   runs the scheduled actions that are due, as their users
backup_queue  starts the backups that wait
"""
