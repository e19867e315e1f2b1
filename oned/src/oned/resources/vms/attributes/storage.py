"""The choice of a system datastore's backend, and of the datastore for a new image."""

from oned.model.tables.orders import DUMMY
from oned.resources.datastores.backends import BY_TM_MAD
from oned.resources.vms.attributes.topic import Topic
from oned.template.types import Integer, Unsupported

NEW_IMAGE_DS = "NEW_IMAGE_DS"
"""The item of a DISK that asks for an empty, persistent image in the datastore with this ID."""

_MODE = Unsupported(*(driver for driver in BY_TM_MAD if driver != DUMMY))

TOPIC = Topic(
    singles={"TM_MAD_SYSTEM": _MODE},
    devices={"DISK": {"TM_MAD_SYSTEM": _MODE.lenient(), NEW_IMAGE_DS: Integer()}},
)
