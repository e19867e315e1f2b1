"""The operator's exceptions.

Each ends a reconciliation, never the operator: the next one observes the facts again.
"""

from typing import Any


class OperatorError(Exception):
    """Base class of all expected errors."""


class KubeError(OperatorError):
    """The API server refused a call or did not answer it.

    Attributes:
        said: the API server's own message, which names the object; else the whole text.
    """

    def __init__(self, text: str, said: str = "") -> None:
        """Create the error. ``said`` is the API server's own message, and defaults to ``text``."""
        super().__init__(text)
        self.said = said or text


class NotFound(KubeError):
    """The object does not exist."""


class KindUnknown(NotFound):
    """The object's kind is not installed in the cluster."""


class Conflict(KubeError):
    """The object was changed concurrently, or already exists."""


class Gone(KubeError):
    """The resource version is too old to watch from."""


class Invalid(KubeError):
    """The API server refuses the object; the text names the field."""


class Forbidden(KubeError):
    """The operator's role lacks a verb, or an admission rule denied the call."""


class Unavailable(KubeError):
    """No usable answer from the API server."""


class NotWatched(Unavailable):
    """The cache cannot answer, because the watch of a kind in a namespace keeps failing.

    Attributes:
        last: the requested object as it was last seen, if any.
    """

    last: dict[str, Any] | None = None


class ZoneError(OperatorError):
    """A server of the zone refused a call or did not answer it."""


class ZoneUnreachable(ZoneError):
    """No answer in time. The change may have been applied; the next reconciliation finds out."""


class ZoneFailure(ZoneError):
    """The server answered that a call failed. The subclass is the failure's kind.

    Attributes:
        code: OpenNebula's.
        attribute: the template attribute or the parameter that it is about, if the server says so.
    """

    def __init__(self, text: str, code: int = 0, attribute: str = "") -> None:
        """Create the error from a server's message and OpenNebula's error ``code``.

        ``attribute`` is the template attribute or the parameter at fault, if the server names one.
        """
        super().__init__(text)
        self.code = code
        self.attribute = attribute


class ZoneRefused(ZoneFailure):
    """Nothing was changed, and the answer stays the same until the call or the zone changes."""


class ZoneBusy(ZoneFailure):
    """Nothing was changed, and the same call may succeed in a moment."""


class ZoneOutcomeUnknown(ZoneFailure):
    """The call may have taken effect. Observe the zone before repeating it."""


class VolumeRefused(OperatorError):
    """Kubernetes refuses to expand a volume, with its own message. A retry is unlikely to help."""


class FactsChanged(OperatorError):
    """The facts that a step was planned on changed before it could be carried out."""


class NotLeading(OperatorError):
    """This process must not write, because it does not hold the Lease or may have lost it."""


class BadConfig(OperatorError):
    """``spec.config``, or a Secret that it refers to, is invalid. The text quotes no value."""
