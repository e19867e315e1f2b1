"""Real servers that run VMs on the lab's hosts: see docs/development/fault-tests.md."""
