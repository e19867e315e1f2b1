"""VM records: encrypted copies of a VM's rows, which hosts keep beside its disks.

A zone that was restored from an older backup can rebuild its VMs from them. Begin with ``model``.

model     the content of a record
building  builds one from any copy of the database
envelope  encrypts ("seals") and decrypts it
sites     the host and directory that keep it
"""
