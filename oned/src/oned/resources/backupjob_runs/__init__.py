"""What backup jobs do with VMs: their ``members``, and the ``schedules`` that start a run."""
