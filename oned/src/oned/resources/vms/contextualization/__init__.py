"""A VM's CONTEXT: the variables, files and OneGate token that its guest reads from a CD-ROM.

Begin with ``context``.

context        builds and updates the CONTEXT attribute, with the network settings of the NICs
network_settings  keeps a VM's DNS, MTU and other guest settings equal to its networks'
variables      expands variables such as ``$NAME``
context_paths  validates and locates the paths in CONTEXT/FILES
authorized_keys  drops or reports other users' SSH keys when a VM is copied or changes its owner
gate_tokens    computes the token for OneGate, the API that guests call
"""
