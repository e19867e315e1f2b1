"""The operator's data: the custom resources, their CRDs, and the observed state of a zone.

The CRDs are generated from the pydantic classes, so users read their docstrings in
``kubectl explain``. Begin with ``onezone`` (the desired state) and ``observed`` (the facts: what
one reconciliation has read from Kubernetes and the servers).

- ``status``: the status of a OneZone.
- ``request``, ``onezonetask``, ``onezonebackup``: *requests*, the resources that run only once.
- ``fixture``, ``fixture_kinds``, ``fixture_access``, ``vm``: fixtures, the resources that each
  declare one object of a zone. ``zone_objects`` has those objects as the zone's API returns them.
- ``memo``, ``copies``, ``placement``: state that the operator stores in annotations.
- ``nodes``, ``refusals``, ``lease``, ``import_report``: further observed state.
- ``zone_config``, ``config_rules``: validation of spec.config.
- ``crd``, ``tenant_roles``: the sources of the generated CRDs and RBAC rules.
- ``base``, ``metadata``, ``quantity``: shared types and helpers.

Each other module defines a section of a OneZone's spec.
"""
