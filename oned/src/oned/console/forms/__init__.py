"""The console's forms: the dialogs behind its buttons. Start reading at ``base``.

Each is a subclass of ``Form``, declared in any module of this package. A form lists its *form
fields*, with the types that the API declares, and turns the user's answers into an API call. The
call's real handler validates it, first in a *dry run* that commits nothing. Before the submit, the
dialog shows *form notes*, which inform, and a *form warning*, which the user must accept.

- ``base`` is the interface of a form, and ``fields`` has its fields.
- ``dry_runs`` runs a call without committing it, for its refusal, warnings and use of quotas.
- ``results`` describes the VMs and templates that it would leave, and ``exposure`` their traffic.
- ``common``, ``owners`` and ``sharing`` have forms for several kinds of objects.
- ``dependencies``, ``flushes`` and ``subnets`` support the forms for sharing, hosts and networks.
- ``migration_plans`` previews the migration of several VMs.
- ``user_schedules`` names the schedules that stop with an account.
- ``availability`` has the forms for fence devices and restart policies, and ``vm_storage`` those
  that choose a VM's system datastore.
- The ``vm_*`` modules are about VMs, and each other module has the forms for the objects in its
  name.

A form's ``fields`` yields its inputs, and its ``call`` returns the API call for the answers without
sending it.
"""
