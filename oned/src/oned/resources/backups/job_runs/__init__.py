"""What backup jobs do with VMs: their ``members`` and a ``survey`` of them, and ``schedules``."""
