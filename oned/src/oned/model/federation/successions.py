"""How a zone's certificate passes its place to the next one."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypeAlias

from msgspec import Struct

KEPT_MAX = 8
"""The successions that are kept of each zone. A peer that has missed more must join again."""


class Succession(Struct, frozen=True):
    """A zone's new certificate, signed by the key of its former one. Anyone may deliver it.

    Attributes:
        former: in PEM, like ``certificate``.
        signature: in hexadecimal digits.
    """

    former: str
    certificate: str
    signature: str


Successions: TypeAlias = tuple[Succession, ...]
"""They form chains: a certificate has one successor and one predecessor at most."""


def lineage(known: Successions, certificate: str) -> list[str]:
    """Return all certificates of the zone that had this one, the newest last."""
    before = {it.certificate: it.former for it in known}
    after = {it.former: it.certificate for it in known}
    found = [certificate]
    while found[0] in before:
        found.insert(0, before.pop(found[0]))
    while found[-1] in after:
        found.append(after.pop(found[-1]))
    return found


def fits(known: Successions, new: Succession) -> bool:
    """Whether ``new`` extends a chain. So the first succession of a certificate wins."""
    is_taken = any(new.former == it.former or new.certificate == it.certificate for it in known)
    return not is_taken and new.certificate not in lineage(known, new.former)


def kept(known: Successions, certificates: Iterable[str]) -> Successions:
    """Return the last successions of the zones that have, or had, these certificates."""
    wanted = {it for each in certificates for it in lineage(known, each)[-KEPT_MAX:]}
    return tuple(it for it in known if it.certificate in wanted)
