"""The methods that back up and restore VMs, and those of backup jobs.

A backup is stored as an image. Begin with ``methods``. A VM's own part is in
``oned.resources.vms.backups``.

- ``methods``: backs up a single VM, and restores a backup as a new template and images.
- ``job_methods``, ``job_runs``: the API of backup jobs, and their runs.
- ``owners``: gives a VM's backups to its new owner.
- ``migration``: removes the settings that nobody has chosen from stored objects.
- ``chains``: reconciles backup images with their datastores after the zone was restored.

A *job run* queues one backup for each VM of a backup job.
"""
