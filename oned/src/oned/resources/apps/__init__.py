"""The methods of marketplace apps. The model is in ``oned.resources.markets``.

Begin with ``methods``. To publish an image, ``files`` orders a host to copy it to the marketplace.
In a federation, ``jobs`` passes that work from the master zone to the zone that has the image.
"""

from oned.resources.apps.files import finish
from oned.resources.apps.methods import register

__all__ = ["finish", "register"]
