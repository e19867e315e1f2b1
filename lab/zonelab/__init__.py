"""Real servers, whose network, disks and clocks can be made to fail."""
