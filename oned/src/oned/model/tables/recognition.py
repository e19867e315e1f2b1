"""Keys by which a server recognizes a member that joined while it was away.

A server that was away is called by members that joined meanwhile, and may need one of them to catch
up. Its own copy of the member set does not name them, and a certificate proves no membership: a
removed server keeps its own, and one may be issued to a server that is never added.

What sets members apart is the zone's data. So the tables hold a random key, and each removal of a
server adds a new one. In the handshake a server proves which keys it knows. An unknown server
counts as a member if it knows the newest key that the receiver has:

- a server that never held the zone's data knows none;
- a removed server lacks the key of its removal, so every server that has applied that refuses it;
- a server that joined has a copy of all tables, and so the keys of receivers that are behind.

A proof is bound to the names in the certificates of both ends, so that it is of no use to others.
One limit remains: a receiver that has not heard of a removal yet still takes the removed server for
a member, as it must. Only a new CA tells the two apart.
"""

import hmac

from oned.model.tables import attributes
from oned.model.tables.entry import Reader, Statement

ATTRIBUTE = "ONED_MEMBER_KEYS"
"""Row of ``system_attributes``: the keys in hexadecimal, the newest first."""

KEPT = 16
"""A server that was away for more removals than these recognises only members that it knows."""

KEY_BYTES = 32
PROOF_BYTES = 16


def read(reader: Reader) -> tuple[bytes, ...]:
    """The zone's keys, the newest first; none if no leader has written one yet."""
    stored = attributes.read(reader, ATTRIBUTE)
    return tuple(map(bytes.fromhex, (stored or "").split()))


def with_key(known: tuple[bytes, ...], key: str) -> attributes.Attribute:
    """Build the row with the new hexadecimal ``key``, followed by the newest ``known`` keys."""
    keys = (key, *(known_key.hex() for known_key in known[: KEPT - 1]))
    return attributes.Attribute(ATTRIBUTE, " ".join(keys))


def renewed(known: tuple[bytes, ...], key: str) -> tuple[Statement, ...]:
    """Return the statements that store a new ``key`` ahead of the newest ``known`` ones.

    This is for log entries that are built without a ``Draft``.
    """
    return attributes.put(*with_key(known, key))


def prove(keys: tuple[bytes, ...], *, sender: str, receiver: str) -> tuple[bytes, ...]:
    """Return one proof for each of ``keys``: an HMAC of the names ``sender`` and ``receiver``."""
    names = f"{sender}/{receiver}".encode()
    return tuple(hmac.digest(key, names, "sha256")[:PROOF_BYTES] for key in keys)


def is_member(
    keys: tuple[bytes, ...], proofs: tuple[bytes, ...], *, sender: str, receiver: str
) -> bool:
    """Whether ``sender`` has shown that it knows the newest key of ``receiver``.

    In a zone that has no key yet, every sender counts as a member.
    """
    if not keys:
        return True
    (expected,) = prove(keys[:1], sender=sender, receiver=receiver)
    return any(hmac.compare_digest(expected, proof) for proof in proofs)
