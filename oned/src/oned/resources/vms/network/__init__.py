"""A VM's NICs: their leases, their links to bridges, and their security groups.

Begin with ``nics``.

nics          completes the NICs of a template, and takes their leases
nic_links     bridge, VLAN and bandwidth settings
nic_groups    which security groups a NIC names and inherits
nic_settings  which guest settings, such as DNS, a NIC inherits
security      spoofing filters, and a NIC's filter for its host
closed_nics   reports NICs whose firewall rules do not fit on their host
own_links     the settings in which an imported NIC overrides its network
routers       the NICs of virtual routers
nic_requests  turns a VM's NIC back into a template's
"""
