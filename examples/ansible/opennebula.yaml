# An inventory of the running VMs, with a group for each label.
plugin: community.general.opennebula
