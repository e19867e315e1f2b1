"""The runs of backup jobs. A run queues one backup for each of the job's VMs.

- ``members``: adds and removes a job's VMs, and queues their backups. Begin here.
- ``survey``: reads the owner, state and job of many VMs cheaply.
- ``endings``: records how a run ended.
- ``schedules``: the scheduled actions that start runs.
"""
