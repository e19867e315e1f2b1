"""What VMs and hosts have used: monitoring, accounting and showback."""
