"""Keeps a restored zone from changing an image that an unknown VM may use.

The restored database lacks the VMs that were created later, until their hosts have reported.
"""

from oned.model import comparison
from oned.model.calls.call import Call
from oned.resources.datastores import Datastore
from oned.resources.images.model import Image


def require_unused(call: Call, image: Image) -> None:
    """Raise ``Failure`` if a host that could be using the image has not reported yet.

    This applies only after a restore, to images from before it that are persistent or on shared
    storage.
    """
    opened = comparison.OPEN.get(call.reader)
    is_needed = image.persistent or image.backend.shares_volumes
    if opened and is_needed and image.oid <= opened.last_image:
        clusters = call.view(Datastore, image.datastore_id).clusters
        # A VM that is off or undeployed still has the only current copy of a persistent image.
        hosts = [
            host
            for host in comparison.awaited(call.reader)
            if not host.hypervisor or host.may_run(clusters)
        ]
        if hosts:
            raise comparison.refusal(call, f"An unknown VM may use image {image.oid}", hosts)
