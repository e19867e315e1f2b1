"""Templates of VMs and networks, from which tenants instantiate them.

Some values are privileged: only administrators may set them. A template is *trusted* if an
administrator wrote those, and then they also apply for other users.

- ``vm_templates``, ``network_templates``: the stored objects and their API. Begin here.
- ``template_details``: the extended ``one.template.info``.
- ``own_images``: the images that were made for a template, and are deleted with it.
- ``vm_copies``: saves a VM as a template, or clones it.
- ``service_owners``: creates OneFlow's VMs as their service's owner.
"""
