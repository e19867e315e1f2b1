"""The record that lies beside a VM's disks, from which a restored zone can rebuild the VM.

model     what a record holds
building  builds one from any copy of the database
envelope  seals and opens it
sites     the host and directory that keep it
"""
