"""Activates a zone that was imported from OpenNebula. ``oned.model.activation`` has its phases.

An imported zone sends nothing to its hosts until it is activated. First a read-only *import survey*
checks the hosts and the old front-ends, the machines that ran OpenNebula. Then each image and VM is
*adopted*: a host takes over the files and the guest that OpenNebula has left. Begin with
``methods``.

- ``methods`` has ``one.zone.activate``, which also reports progress and retries failed adoptions
- ``survey`` checks that the old daemon is stopped, and that the hosts match the database
- ``vm_files``, ``old_volumes`` and ``tpms`` check disk files, volumes and TPMs for the survey
- ``domains`` rehearses each adoption with the VM's domain, and ``filters`` tries the firewall rules
- ``firmware_files`` looks for the UEFI variables and TPM states that an adoption would copy
- ``old_settings``, ``old_probes`` and ``failure_hook`` check OpenNebula's settings, monitoring
  scripts and hook for failed hosts, also for the import's dry run
- ``batches`` starts the adoption of the images and VMs
"""

from oned.resources.zone.activation.methods import register

__all__ = ["register"]
