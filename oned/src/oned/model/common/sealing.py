"""Attributes that are stored encrypted, with a key that every server of a zone has a copy of.

The database never holds the key, only a constant encrypted with it. A server with the wrong key
detects that, and refuses to write values that no other server could read. The keys that it has
replaced are stored encrypted with it, so that nothing has to be encrypted again.
"""

from __future__ import annotations

from functools import lru_cache
from typing import TypeVar

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.pools import encryption, search
from oned.model.pools.encryption import AttributeCipher
from oned.model.pools.objects import MODELS, Kind, PoolObject
from oned.model.pools.paths import BodyPath
from oned.model.tables import attributes
from oned.model.tables.entry import Reader
from oned.template import Attribute, Template, Vector

T = TypeVar("T", bound=PoolObject)

_MARK = "ONE_KEY_MARK"
_MARKED = "one_key"
_FORMER = "ONE_KEY_FORMER"


def encrypted_paths(call: Call, kind: Kind) -> tuple[str, ...]:
    """The attributes of a resource that are stored encrypted: ``NAME`` or ``VECTOR/ITEM``."""
    return call.config.encrypted_attributes.get(kind.setting_prefix, ())


def check_own(call: Call, kind: Kind, new: Template, *, old: Template) -> None:
    """Refuse an ordinary user's encrypted values, unless ``old`` has them at the same path.

    A guest gets its context in clear text: it would decrypt any secret that its owner can see.
    """
    if call.caller.is_admin:
        return
    for path in encrypted_paths(call, kind):
        added = set(encryption.values(new, [path])) - set(encryption.values(old, [path]))
        cipher = (find_key(call) or call.reader.cipher) if added else None
        if cipher and any(cipher.open(value) is not None for value in added):
            raise internal_error(f"Give {path} in clear text, not encrypted", attribute=path)


def redacted(call: Call, kind: Kind, template: Template) -> Template:
    """A copy of the template without the attributes and items that are stored encrypted."""
    paths = encrypted_paths(call, kind)
    kept = []
    for name, value, _ in template:
        if isinstance(value, Vector):
            items = {key: item for key, item in value.items() if f"{name}/{key}" not in paths}
            kept.append(Attribute(name, Vector.stored(items)))
        elif name not in paths:
            kept.append(Attribute(name, value))
    return Template.stored(kept)


def seal(draft: Draft, kind: Kind, new: Template, *, old: Template) -> None:
    """Encrypt a new template's secrets in place.

    Raises:
        Failure: there is something new to encrypt, and this server cannot do it.
    """
    call = draft.call
    paths = encrypted_paths(call, kind)
    given = encryption.values(new, paths)
    if not given:
        return
    right = find_key(call)
    mark = attributes.read(call.reader, _MARK)
    cipher = right or call.reader.cipher
    is_right = right is not None
    if not is_right and given == encryption.values(old, paths):
        return
    if cipher is None:
        raise internal_error(
            f"Cannot encrypt {', '.join(paths)}: the file one_key is missing on this server"
        )
    if not is_right and not (call.caller.is_admin and _is_unused(call)):
        raise internal_error(
            f"Cannot encrypt {', '.join(paths)}: the file one_key of this server is not the one"
            " that this zone's attributes were encrypted with"
        )
    encryption.seal(new, paths, cipher)
    if mark is None or not is_right:
        draft.put(attributes.ROWS, key_mark(cipher))


def key_mark(cipher: AttributeCipher) -> attributes.Attribute:
    """Build the row by which servers recognize the zone's key."""
    return attributes.Attribute(_MARK, cipher.seal(_MARKED))


def former_keys(cipher: AttributeCipher) -> attributes.Attribute:
    """Build the row that keeps the keys which ``cipher`` has replaced."""
    return attributes.Attribute(_FORMER, cipher.seal(" ".join(it.hex() for it in cipher.keys[1:])))


def shown(call: Call, model: type[T], body: str, *, clear: bool = False) -> str:
    """The body of an object with its attributes encrypted; oneadmin's group may ask for clear text.

    What was stored before there was a key is encrypted on the way out.
    """
    paths = encrypted_paths(call, model.KIND)
    values = stored_values(call, model.KIND, body)
    if not values:
        return body
    if (cipher := find_key(call)) is None:
        return body
    change = encryption.unseal if clear and call.caller.is_admin else encryption.seal
    if change is encryption.seal and all(cipher.open(it) is not None for it in values):
        return body
    found = model.parse(body)
    changed = [change(part, paths, cipher) for part in _templates(found)]
    if change is encryption.unseal and any(changed):
        call.reveal()
    return found.body() if any(changed) else body


def may_have_secrets(call: Call, kind: Kind, bodies: list[str]) -> bool:
    """Whether ``shown`` has to look at these bodies one by one."""
    paths = encrypted_paths(call, kind)
    return bool(paths) and _places(paths).may_be_in("".join(bodies))


def stored_values(call: Call, kind: Kind, body: str) -> list[str]:
    """Find the values of a body's encrypted attributes without parsing it, and their namesakes."""
    paths = encrypted_paths(call, kind)
    return list(_places(paths).texts(body)) if paths else []


@lru_cache(maxsize=64)
def _places(paths: tuple[str, ...]) -> BodyPath:
    return BodyPath(None, f"**/{'|'.join({it.rpartition('/')[2]: 1 for it in paths})}")


def _templates(found: PoolObject) -> list[Template]:
    return [getattr(found, each.name) for each in found.KIND.elements if each.is_template]


def unseal(call: Call, kind: Kind, template: Template) -> None:
    """Decrypt attributes for their use.

    Raises:
        Failure: there are some, and this server does not have their key.
    """
    paths = encrypted_paths(call, kind)
    if encryption.values(template, paths):
        encryption.unseal(template, paths, zones_key(call))


def zones_key(call: Call) -> AttributeCipher:
    """Return the cipher, or raise ``Failure`` if this server does not have the zone's key."""
    if (cipher := find_key(call)) is None:
        raise internal_error(
            "The leader lacks the zone's file one_key. 'oned check' there says how to get it"
        )
    return cipher


def find_key(call: Call) -> AttributeCipher | None:
    """Return the zone's cipher, if this server has its key."""
    reader = call.reader
    # A server loads a key that the zone has just adopted only at its next check.
    return completed(reader, reader.cipher) or completed(reader, reader.observed.key_file())


def completed(reader: Reader, cipher: AttributeCipher | None) -> AttributeCipher | None:
    """Add the zone's former keys to a cipher; None if it does not have the present one."""
    if cipher is None or not _fits(cipher, attributes.read(reader, _MARK)):
        return None
    former = attributes.read(reader, _FORMER)
    return _with_former(cipher, former) if former else cipher


@lru_cache(maxsize=4)
def _with_former(cipher: AttributeCipher, sealed: str) -> AttributeCipher:
    return AttributeCipher(cipher.keys[0], map(bytes.fromhex, (cipher.open(sealed) or "").split()))


def is_zones_key(reader: Reader, cipher: AttributeCipher | None) -> bool:
    """Whether a key, or none, is enough for all that the zone has encrypted."""
    mark = attributes.read(reader, _MARK)
    return mark is None or (cipher is not None and _fits(cipher, mark))


def _fits(cipher: AttributeCipher, mark: str | None) -> bool:
    """Whether a key is the one that the zone's attributes were encrypted with, if any were."""
    return mark is None or cipher.open(mark) == _MARKED


def _is_unused(call: Call) -> bool:
    """Whether no object has an encrypted attribute, so that the key can safely change."""
    if call.membership.epoch:  # The key of the zone's certificate is encrypted too.
        return False

    def has_secrets(found: PoolObject) -> bool:
        paths = encrypted_paths(call, found.KIND)
        return any(encryption.values(each, paths) for each in _templates(found))

    return not any(
        any(search.matching(call.reader, model, path.rpartition("/")[2], has_secrets))
        for model in MODELS.values()
        for path in encrypted_paths(call, model.KIND)
    )
