"""Real hypervisors on one machine: see docs/development/host-lab.md."""
