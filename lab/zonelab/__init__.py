"""Real servers on loopback, whose network, disks and clocks can be made to fail."""
