"""Carries encrypted attributes between zones, each of which has its own ``one_key``.

A message has the sender's encrypted values, and their clear text beside them. The receiver stores
them under its own key, so no zone gets a key of another.
"""

from __future__ import annotations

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
    """Decrypt the encrypted attributes of shared objects.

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
    """Decrypt the values that a client sends back as it was shown them."""
    if len(values := _named_in(call, texts)) > SENT_BACK_MAX:
        raise internal_error(f"A template has {SENT_BACK_MAX} encrypted attributes at most")
    return _opened(call, values)


def in_events(call: Call, records: Iterable[Record]) -> Secrets:
    """Decrypt the values that records carry for hooks, such as those of a deleted object."""
    return _opened(call, _named_in(call, [it.event for it in records if it.event]))


def _named_in(call: Call, texts: Iterable[str]) -> list[str]:
    kinds = [part.model.KIND for part in PARTS if part.model]
    paths = [path for kind in kinds for path in sealing.encrypted_paths(call, kind)]
    names = "|".join(re.escape(path.rpartition("/")[2]) for path in paths)
    sent = re.compile(rf'(?i:{names})(?:\s*=\s*"?|>(?:<!\[CDATA\[)?)({_SEALED.pattern})')
    return [value for text in texts for value in sent.findall(text)] if names else []


def _opened(call: Call, values: list[str]) -> Secrets:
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
    return lambda text: _SEALED.sub(lambda found: own.get(found[0], found[0]), text)
