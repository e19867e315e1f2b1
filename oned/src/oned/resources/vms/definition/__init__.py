"""Turns a user's template into a VM, and applies later changes of that template.

To *resolve* a template is to move its known attributes from ``vm.template`` (USER_TEMPLATE) to
``vm.spec`` (TEMPLATE) in canonical form, and to acquire the images and addresses that they name.
Begin with ``allocation``.

allocation     creates a VM
spec           validates and resolves its template
configuration  applies ``one.vm.updateconf``
tpm_changes    adds or removes a TPM for that method
spellings      shows values to clients as they wrote them
reused_ids     removes references to a deleted device or snapshot
client_saves   cleans up the templates that OpenNebula's ``onevm save`` writes
"""
