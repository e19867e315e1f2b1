"""Tracks the replacements of zones' certificates.

The successions of one zone form a chain.
"""

from collections.abc import Iterable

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


type Successions = tuple[Succession, ...]
"""They form chains: a certificate has one successor and one predecessor at most."""


def lineage(known: Successions, certificate: str) -> list[str]:
    """Return the chain of certificates in ``known`` that contains ``certificate``, oldest first.

    A certificate that is in no succession is returned alone.
    """
    before = {link.certificate: link.former for link in known}
    after = {link.former: link.certificate for link in known}
    chain = [certificate]
    while chain[0] in before:
        chain.insert(0, before.pop(chain[0]))
    while chain[-1] in after:
        chain.append(after.pop(chain[-1]))
    return chain


def fits(known: Successions, new: Succession) -> bool:
    """Return True if adding ``new`` would not fork, merge or loop the ``known`` chains.

    So the first succession of a certificate wins.
    """
    is_taken = any(
        new.former == link.former or new.certificate == link.certificate for link in known
    )
    return not is_taken and new.certificate not in lineage(known, new.former)


def kept(known: Successions, certificates: Iterable[str]) -> Successions:
    """Return the last ``KEPT_MAX`` successions of each zone that has or had these certificates."""
    wanted = {
        related
        for certificate in certificates
        for related in lineage(known, certificate)[-KEPT_MAX:]
    }
    return tuple(link for link in known if link.certificate in wanted)
