"""Tells a page the fingerprints of an object's parts, and checks those that a form sends back.

See ``oned.api.shown_parts`` for the terms. A page returns them in a form's ``seen``.
"""

from collections.abc import Iterable, Mapping, Sequence

from oned.api import shown_parts
from oned.api.shown_parts import Owner
from oned.console.viewer import Viewer
from oned.model.tables.levels import Level


def _name(owner: Owner) -> str:
    """Return the name in ``seen`` for an object's fingerprints, such as "#vm 7"."""
    return f"#{owner[0]} {owner[1]}"


def describe(viewer: Viewer, owners: Iterable[Owner]) -> dict[str, str]:
    """Return the entries of ``seen`` for these objects. Raise ``Failure`` for a hidden one."""
    call = viewer.call()
    return {_name(owner): " ".join(shown_parts.of(call, owner).values()) for owner in owners}


def check(
    viewer: Viewer,
    name: str,
    parameters: Sequence[str | int | tuple[int, ...]],
    seen: Mapping[str, str],
) -> str:
    """Raise ``Failure`` if a call of the method ``name`` names a part that is not in ``seen``.

    Returns the fingerprint for the leader to check. It is "" if the call names no part, or the
    leader may be of a release that does not know it.
    """
    method = viewer.api.registry.get(name)
    call = viewer.call()
    parts = shown_parts.named(call, method, method.bind(parameters))
    for owner, fingerprint in parts:
        if fingerprint not in seen.get(_name(owner), fingerprint):
            raise shown_parts.changed()
    return shown_parts.fingerprint(parts) if parts and call.has(Level.SAFE_DEFAULTS) else ""
