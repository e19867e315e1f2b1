"""Encrypts (seals) secret attributes with the zone's key, of which every server has a copy.

The database never holds the key, only its *key mark*: a constant encrypted with it. A server with
the wrong key detects that, and refuses to write values that no other server could read. Former keys
are stored encrypted with the current one, so that what they have encrypted stays readable.
"""

from functools import lru_cache
from typing import NamedTuple, Self

from oned.config.settings import ALWAYS_ENCRYPTED
from oned.model.accounts import protection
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

_MARK = "ONE_KEY_MARK"
_MARKED = "one_key"
_FORMER = "ONE_KEY_FORMER"
_PINNED = attributes.Attribute("KEY_PINNED", "YES")


def encrypted_paths(call: Call, kind: Kind) -> tuple[str, ...]:
    """Return the attributes of a resource that are stored encrypted: ``NAME`` or ``VECTOR/ITEM``.

    These are oned.conf's list, and the zone's own credentials.
    """
    listed = call.config.encrypted_attributes.get(kind.setting_prefix, ())
    always = ALWAYS_ENCRYPTED.get(kind.setting_prefix)
    omitted = [path for path in always if path not in listed] if always else ()
    return (*listed, *omitted) if omitted else listed


def check_own(call: Call, kind: Kind, new: Template, *, old: Template) -> None:
    """Raise ``Failure`` if ``new`` has an already encrypted value that ``old`` lacks at that path.

    Only values that this server can decrypt count, and administrators are exempt. A VM receives its
    context decrypted, so a user could otherwise read another's secret by pasting its ciphertext
    into a VM's template.
    """
    if call.caller.is_admin:
        return
    for path in encrypted_paths(call, kind):
        known = encryption.values(old, [path])
        added = set(encryption.values(new, [path])) - set(known)
        cipher = (find_key(call) or call.reader.cipher) if added else None
        # A client may have read a known value before it was encrypted with a new key.
        if cipher and set(map(cipher.open, added)) - {None, *map(cipher.open, known)}:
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
    """Encrypt the secret attributes of the template ``new`` in place.

    If the zone has no key yet, this server's key is adopted, by writing its mark to ``draft``. An
    administrator's call also replaces a different key that nothing uses. A server without the
    zone's key leaves ``new`` alone if its secrets equal those in ``old``.

    Raises:
        Failure: there is something new to encrypt, and this server has no usable key.
    """
    call = draft.call
    paths = encrypted_paths(call, kind)
    secrets = paths and encryption.values(new, paths)
    if not secrets:
        return
    zone_cipher = find_key(call)
    mark = attributes.read(call.reader, _MARK)
    cipher = zone_cipher or call.reader.cipher
    has_zone_key = zone_cipher is not None
    if not has_zone_key and secrets == encryption.values(old, paths):
        return
    if cipher is None:
        raise internal_error(
            f"Cannot encrypt {', '.join(paths)}: the file one_key is missing on this server"
        )
    if not has_zone_key and not (call.caller.is_admin and _is_unused(call)):
        raise internal_error(
            f"Cannot encrypt {', '.join(paths)}: the file one_key of this server is not the one"
            " that this zone's attributes were encrypted with"
        )
    encryption.seal(new, paths, cipher)
    if mark is None or not has_zone_key:
        draft.put(attributes.ROWS, key_mark(cipher))


def pin_key(draft: Draft) -> bool:
    """Record that data outside the database needs the zone's key, so it never counts as unused.

    A zone without a key adopts this server's. Returns False, and changes nothing, if this server
    has no usable key.
    """
    cipher = find_key(draft.call)
    if cipher and attributes.read(draft.call.reader, _PINNED.name) is None:
        draft.put(attributes.ROWS, _PINNED)
        if attributes.read(draft.call.reader, _MARK) is None:
            draft.put(attributes.ROWS, key_mark(cipher))
    return cipher is not None


def key_mark(cipher: AttributeCipher) -> attributes.Attribute:
    """Build the row by which servers recognize the zone's key."""
    return attributes.Attribute(_MARK, cipher.seal(_MARKED))


def fingerprint(cipher: AttributeCipher) -> str:
    """Return a keyed hash by which servers compare their keys without revealing them."""
    return cipher.sign("fingerprint")[:32]


def peers_without(call: Call, cipher: AttributeCipher) -> list[str]:
    """Return the names of the running servers that report another ``one_key``, or none."""
    reported = call.reader.observed.peer_keys or {}
    return sorted(name for name, other in reported.items() if other != fingerprint(cipher))


def former_keys(cipher: AttributeCipher) -> attributes.Attribute:
    """Build the row that keeps the keys which ``cipher`` has replaced."""
    return attributes.Attribute(_FORMER, cipher.seal(" ".join(it.hex() for it in cipher.keys[1:])))


def shown[T: PoolObject](call: Call, model: type[T], body: str, *, clear: bool = False) -> str:
    """Return an object's XML with its secrets encrypted, even those stored before there was a key.

    With ``clear``, an administrator gets them decrypted, which is recorded in the audit trail.
    Without the zone's key, the XML is returned as stored.
    """
    values = stored_values(call, model.KIND, body)
    if not values:
        return body
    paths = encrypted_paths(call, model.KIND)
    if (cipher := find_key(call)) is None:
        return body
    change = encryption.unseal if clear and call.caller.is_admin else encryption.seal
    if change is encryption.seal and all(cipher.open(it) is not None for it in values):
        return body
    parsed = model.parse(body)
    changed = [change(part, paths, cipher) for part in _templates(parsed)]
    if change is encryption.unseal and any(changed):
        call.reveal()
    return parsed.body() if any(changed) else body


def may_have_secrets(call: Call, kind: Kind, bodies: list[str]) -> bool:
    """Return False if a quick search proves that none of the bodies has a secret attribute."""
    paths = encrypted_paths(call, kind)
    return bool(paths) and _places(paths).may_be_in("".join(bodies))


def stored_values(call: Call, kind: Kind, body: str) -> list[str]:
    """Return the values of the secret attributes in an object's XML, without parsing it.

    Elements of the same name elsewhere in the XML are included.
    """
    paths = encrypted_paths(call, kind)
    return list(_places(paths).texts(body)) if paths else []


@lru_cache(maxsize=64)
def _places(paths: tuple[str, ...]) -> BodyPath:
    """Return a ``BodyPath`` that matches the last name of any of these paths, at any depth."""
    return BodyPath(None, f"**/{'|'.join({it.rpartition('/')[2]: 1 for it in paths})}")


def _templates(owner: PoolObject) -> list[Template]:
    """Return all templates of an object, such as a VM's TEMPLATE and USER_TEMPLATE."""
    return [getattr(owner, element.name) for element in owner.KIND.elements if element.is_template]


def unseal(call: Call, kind: Kind, template: Template) -> None:
    """Decrypt the template's secret attributes in place.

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
    if reader.observed.lacks_key():  # Even if the file is back, this call has read markers.
        return None
    # A server loads a key that the zone has just adopted only at its next check.
    return completed(reader, reader.cipher) or completed(reader, reader.observed.key_file())


def completed(reader: Reader, cipher: AttributeCipher | None) -> AttributeCipher | None:
    """Return ``cipher`` extended by the zone's former keys; None if it lacks the current key."""
    return cipher and KeyRows.read(reader).complete(cipher)


class KeyRows(NamedTuple):
    """The stored mark of the zone's key, and its encrypted former keys. Each may be None."""

    mark: str | None
    former: str | None

    @classmethod
    def read(cls, reader: Reader) -> Self:
        return cls(attributes.read(reader, _MARK), attributes.read(reader, _FORMER))

    def complete(self, cipher: AttributeCipher | None) -> AttributeCipher | None:
        """Return ``cipher`` extended by the former keys; None if it does not fit the mark."""
        if cipher is None or not _fits(cipher, self.mark):
            return None
        return _with_former(cipher, self.former) if self.former else cipher


@lru_cache(maxsize=4)
def _with_former(cipher: AttributeCipher, sealed: str) -> AttributeCipher:
    """Return a cipher with the same main key, plus the former keys encrypted in ``sealed``."""
    return AttributeCipher(cipher.keys[0], map(bytes.fromhex, (cipher.open(sealed) or "").split()))


def is_zones_key(reader: Reader, cipher: AttributeCipher | None) -> bool:
    """Return True if ``cipher`` has the zone's key, or if the zone has no mark of a key yet."""
    mark = attributes.read(reader, _MARK)
    return mark is None or (cipher is not None and _fits(cipher, mark))


def _fits(cipher: AttributeCipher, mark: str | None) -> bool:
    """Return True if ``cipher`` can decrypt the zone's ``mark``, or there is no mark."""
    return mark is None or cipher.open(mark) == _MARKED


def _is_unused(call: Call) -> bool:
    """Return True if the key can safely change: the zone has no secrets, federation or pin."""
    if attributes.read(call.reader, _PINNED.name):
        return False
    # The key of the zone's certificate is encrypted too, and so are protected credentials.
    if call.membership.epoch or protection.is_on(call.reader):
        return False

    def has_secrets(candidate: PoolObject) -> bool:
        """Return True if the object has a value in an attribute that is stored encrypted."""
        paths = encrypted_paths(call, candidate.KIND)
        return any(encryption.values(template, paths) for template in _templates(candidate))

    return not any(
        any(search.matching(call.reader, model, path.rpartition("/")[2], has_secrets))
        for model in MODELS.values()
        for path in encrypted_paths(call, model.KIND)
    )
