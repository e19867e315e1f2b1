"""A VM's machine apart from disks and NICs: architecture, CPU, firmware and their defaults.

The defaults of host, cluster and zone are *pinned*, copied into the VM, at its first deployment, so
that its hardware stays the same. Begin with ``hardware``.

hardware       resolves and reads the machine's attributes
defaults       looks up and pins the defaults
firmware       the files with UEFI variables and TPM state
uuids          keeps OS/UUID unique
architectures  checks that a host can run the VM's architecture
cpu_settings   resolves the CPU model and flags of a boot
cpus           compares a guest's CPU with a host's
processors     compares the physical CPUs of two hosts
booted         checks that a host has the exact machine type and CPU of a running guest
"""
