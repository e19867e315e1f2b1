"""Carries encrypted attributes between zones, each of which has its own ``one_key``.

A message has the sender's encrypted values, and their clear text beside them. The receiver stores
them under its own key, so no zone gets a key of another.
"""

import re
from collections.abc import Callable, Iterable

from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import sealing
from oned.model.federation.log import Record
from oned.model.federation.messages import Secrets
from oned.model.tables.entry import Row
from oned.resources.federation.shared import PARTS, Part

SENT_BACK_MAX = 256
"""Encrypted values in a call that a slave forwards."""

_SEALED = re.compile(r"[A-Za-z0-9+/]{22,}={0,2}")


def in_rows(call: Call, rows: Iterable[tuple[Part, Row]]) -> Secrets:
    """Map each encrypted attribute value in these shared rows to its clear text.

    Raises:
        Failure: there are some, and this server does not have the zone's key.
    """
    values = [
        value
        for part, row in rows
        if part.model
        for value in sealing.stored_values(call, part.model.KIND, str(row[2]))
    ]
    return _opened(call, values)


def in_texts(call: Call, texts: Iterable[str]) -> Secrets:
    """Map each encrypted attribute value in a forwarded call's texts to its clear text.

    A client may send such values back as they were shown. More than ``SENT_BACK_MAX`` raise
    ``Failure``.
    """
    if len(values := _named_in(call, texts)) > SENT_BACK_MAX:
        raise internal_error(f"A template has {SENT_BACK_MAX} encrypted attributes at most")
    return _opened(call, values)


def in_events(call: Call, records: Iterable[Record]) -> Secrets:
    """Map each encrypted value in the records' hook events to its clear text.

    An event may contain an object that the rows lack, such as a deleted one.
    """
    return _opened(call, _named_in(call, [it.event for it in records if it.event]))


def _named_in(call: Call, texts: Iterable[str]) -> list[str]:
    """Return the encrypted-looking values of secret attributes in template or XML texts."""
    kinds = [part.model.KIND for part in PARTS if part.model]
    paths = [path for kind in kinds for path in sealing.encrypted_paths(call, kind)]
    names = "|".join(re.escape(path.rpartition("/")[2]) for path in paths)
    sent = re.compile(rf'(?i:{names})(?:\s*=\s*"?|>(?:<!\[CDATA\[)?)({_SEALED.pattern})')
    return [value for text in texts for value in sent.findall(text)] if names else []


def _opened(call: Call, values: list[str]) -> Secrets:
    """Map each value that the zone's key can decrypt to its clear text.

    Raises:
        Failure: there are values, and this server lacks the zone's key.
    """
    if not values:
        return {}
    cipher = sealing.zones_key(call)
    return {
        value: clear for value in dict.fromkeys(values) if (clear := cipher.open(value)) is not None
    }


def resealing(call: Call, secrets: Secrets) -> Callable[[str], str]:
    """Return a function that replaces the sender's encrypted values in a text with this zone's."""
    if not secrets:
        return lambda text: text
    cipher = sealing.zones_key(call)
    own = {value: cipher.seal(clear) for value, clear in secrets.items()}
    return lambda text: _SEALED.sub(lambda match: own.get(match[0], match[0]), text)
