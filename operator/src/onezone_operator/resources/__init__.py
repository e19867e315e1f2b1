"""Builds the manifests of a zone's Kubernetes objects, and detects drift from them.

``reconcile`` calls the builders, and ``kube`` applies the result. There is no I/O, clock or
randomness here, so Secrets are generated in ``kube`` and ``execute`` instead. ``live`` is an object
as the API server has it. An ``Access`` is a container's variables, mounts and volumes for one
purpose.

Begin with ``children``, which combines ``servers``, ``pod``, ``services``, ``policies`` and
``configuration``.

- ``metadata``, ``labels``, ``containers``, ``pod_settings``, ``storages``: shared parts.
- ``backup_job``, ``importing``, ``restore_check``: Jobs.
- ``console``, ``companions``, ``companion_objects``: optional components.
- ``drift``, ``rewrites``, ``admission``: comparisons with live objects and quotas.
- Each other module adds one field of the spec, such as ``oidc``, to oned.conf and the pods.
"""
