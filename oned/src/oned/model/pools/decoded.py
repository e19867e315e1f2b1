"""The process's one cache of decoded objects, by their stored XML body.

A body always decodes to the same values, so no entry is ever outdated. The cache keeps values that
nobody else holds, and ``Kind`` builds each object from a copy of them.
"""

import sys
import threading
from collections import OrderedDict
from typing import Any

BYTES_MAX = 40 << 20

_SHARE_MAX = 16
"""No entry takes more than this part of the cache."""
_COPIES = 4
"""Of its text: the body, its templates' XML, their values, and their vectors' XML."""
_BYTES_PER_TAG = 160

Values = dict[str, Any]
"""The attributes of an object, by name."""


def size_of(body: str) -> int:
    """Return an upper estimate of an entry's bytes, once all its templates are parsed."""
    return _COPIES * sys.getsizeof(body) + _BYTES_PER_TAG * body.count("<")


class Decoded:
    """Evicts the entries that were used least recently. Any thread may use it.

    ``cachetools`` would add 15 Python calls to each write, which exceeds its budget of cost.

    Attributes:
        entries: by body, the model that it decodes to, its values and its size.
        size: the sum of those sizes, which is at most ``bytes_max``.
    """

    def __init__(self, bytes_max: int = BYTES_MAX) -> None:
        self.entries = OrderedDict[str, tuple[type, Values, int]]()
        self.size = 0
        self._bytes_max = bytes_max
        self._lock = threading.Lock()

    def get(self, model: type, body: str) -> Values | None:
        """Return a body's values, which the caller must not change, or None."""
        with self._lock:
            entry = self.entries.get(body)
            if entry is None or entry[0] is not model:
                return None
            self.entries.move_to_end(body)
            return entry[1]

    def put(self, model: type, body: str, values: Values, former: str = "") -> None:
        """Keep a body's values unless they are too large, and forget the body ``former``."""
        size, entries = size_of(body), self.entries
        with self._lock:
            for text in former, body:
                if entry := entries.pop(text, None):
                    self.size -= entry[2]
            if size <= self._bytes_max // _SHARE_MAX:
                entries[body] = model, values, size
                self.size += size
            while self.size > self._bytes_max:
                self.size -= entries.popitem(last=False)[1][2]

    def clear(self) -> None:
        with self._lock:
            self.entries.clear()
            self.size = 0


CACHE = Decoded()
