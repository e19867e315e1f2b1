"""Real servers that run VMs on the lab's hosts: see docs/explanation/how-it-is-tested.md."""
