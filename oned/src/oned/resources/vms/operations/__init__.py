"""One module for each kind of operation on VMs. Its optional ``register`` declares API methods.

An operation is a state machine, which ``lifecycle.engine`` runs and stores:

- ``begin`` validates and reserves, and returns the first step.
- A ``@step`` method returns the work for a host, which is stored and sent as an order. The first
  line of its docstring says what the host does, and appears in the life cycle reference.
- The step's result handler returns the next step, ``COMMIT``, ``ABORT``, or ``FAIL`` to wait until
  an administrator calls ``recover`` or ``retry``.
- ``commit`` and ``abort`` end the operation, and return the VM's next state.
- ``abandon`` runs instead if another operation has taken the VM off its hosts.

Begin with ``deploy``. docs/development/extending.md shows how to add an operation.

To *give up* a migration is to leave the VM on its source, and clean up the target.
"""
