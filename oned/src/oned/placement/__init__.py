"""Where a VM runs: pure functions of what it needs and what hosts have."""
