"""Parses and writes file and wire formats. Nothing here executes an order or changes the host.

The modules are mostly independent. For firewalls, begin with ``nftables``.

contents       recognizes files that are not bootable disks
dnsmasq        renders a gateway's DHCP, DNS and router advertisements
image_headers  detects the format of a disk image
ip_listing     parses the host's interfaces, addresses and routes
iso            writes and lists CD images
mount_table    parses the mount table, and finds unsafe NFS options
nftables       renders security groups for Linux bridges
openflow       renders security groups for Open vSwitch
nft_listing    checks whether the host's own firewall drops a packet
s3             parses the responses of S3
snapshot_xml   writes and adapts libvirt's descriptions of system snapshots
variable_store moves UEFI variables between builds of the firmware
"""
