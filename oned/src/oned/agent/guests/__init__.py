"""Starts and stops the domains of VMs, and provides what a guest needs to boot.

A domain is *halted* if it exists but is paused, asleep or crashed.

machines       the basic actions on VMs; begin reading here
adopted_firmware
               brings the UEFI variables and TPM of OpenNebula's guest into its VM's directory
candidates     has libvirt judge a domain before a guest is stopped for it
context        writes the context CD
context_paths  fetches the files of CONTEXT/FILES for it
halts          describes and resumes halted domains
tpm            runs a VM's TPM emulator
variables      follows UEFI variables that a domain writes outside that directory
watch          detects cheaply that the domains may have changed
"""
