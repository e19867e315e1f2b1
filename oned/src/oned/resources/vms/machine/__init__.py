"""A VM's machine apart from disks and NICs: architecture, CPU, firmware and their defaults."""
