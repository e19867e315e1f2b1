"""Real servers on loopback or in namespaces, whose network, disks and clocks can be made to fail."""
