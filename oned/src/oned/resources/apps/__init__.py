"""The methods of marketplace apps. The model is in ``oned.resources.markets``."""

from oned.resources.apps.files import finish
from oned.resources.apps.methods import register

__all__ = ["finish", "register"]
