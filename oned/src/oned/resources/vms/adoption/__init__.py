"""Completes a VM that was imported from OpenNebula, so that operations can work on it.

This is called *adopting* the VM. Some facts follow from the database, and others come from the VM's
host, which inspects its disks and its libvirt domain. Begin with ``imported``.

imported           finds obstacles to an adoption, and adds the missing attributes
imported_devices   keeps the settings of disks and NICs that the next boot would lose
imported_disks     interprets and updates one DISK
imported_hardware  copies the virtual hardware from the domain's XML into the VM
"""
