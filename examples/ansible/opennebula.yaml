# An inventory of the running VMs, with a group for each label. It reads the variables that web.yaml names.
plugin: community.general.opennebula
