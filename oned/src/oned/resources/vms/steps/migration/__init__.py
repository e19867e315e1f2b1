"""What the operations ``migrate`` and ``live_migrate`` share: checks, orders, and their ending."""
