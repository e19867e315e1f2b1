"""Implements ``one.zone.adoptkey``, which switches the zone to the leader's new file ``one_key``.

That key encrypts the secret attributes, and ``reencryption`` converts the stored ones. Former keys
are kept for what lies outside the database, such as the records in backups of VMs.
"""

from msgspec.structs import replace

from oned.model.accounts import protection
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, action_error, transient, unauthorized
from oned.model.calls.registry import Registry, boolean, integer, string
from oned.model.common import sealing
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import attributes, counters
from oned.resources.federation import certificates
from oned.resources.vms.model import Vm
from oned.resources.zone.credentials import reencryption

FORMER_MAX = 64
"""Keys that a zone can replace. Each is tried on a value that the newer ones do not decrypt."""


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.adoptkey",
        _adopt,
        *(integer("id"), string("old_key", secret=True), boolean("is_lost")),
        when_disabled=True,
        rights=("group oneadmin",),
        summary="Encrypt with the leader's new one_key from now on (not in OpenNebula)",
    )


def _adopt(call: Call, oid: int, old_key: str, is_lost: bool) -> int:
    """Make the leader's key file the zone's key, and return the zone's ID.

    The former key comes from ``old_key`` or the leader's memory, and stays usable for decryption.
    ``is_lost`` permits the change without it. A repetition warns, and encrypts everything again.

    Raises:
        Failure: the caller is no administrator, ``oid`` is another zone, there is no new key, the
            former key is wrong or missing, the zone has too many former keys, or a running server
            lacks the new one.
    """
    if not call.caller.is_admin:
        raise unauthorized(call.caller.uid, "Only the group oneadmin may replace one_key")
    if oid != call.zone_id:
        raise action_error(
            "A zone's one_key has to be replaced through its own endpoints."
            f" This is zone {call.zone_id}"
        )
    if (new := call.reader.observed.key_file()) is None:
        raise action_error("Nothing was changed: the leader has no usable file one_key")
    supplied = _parse(old_key) if old_key else None
    if supplied and supplied.keys != new.keys and _has_only_records(call):
        _store(call, AttributeCipher(new.keys[0], supplied.keys))
        return oid
    if (present := sealing.completed(call.reader, new)) is not None:
        is_repeated = supplied is None or supplied.keys[0] in present.keys[1:]
        if not (is_repeated or sealing.is_zones_key(call.reader, None)):
            raise action_error(
                "Nothing was changed: the leader's file one_key is still the zone's key. Put the"
                " new one on every server first. A key that was declared lost cannot be added"
            )
        call.warn("The leader's file one_key is the zone's key already.")
        if len(present.keys) > 1:
            with Draft(call) as draft:
                reencryption.begin(draft)
        return oid
    old = sealing.completed(call.reader, supplied or call.reader.cipher)
    if old is None and (supplied or not is_lost):
        raise action_error(
            f"Nothing was changed: {'this is not' if supplied else 'the leader no longer has'}"
            " the key that the zone has used so far. Give that one, or say that it is lost",
            attribute="old_key",
        )
    if old and len(old.keys) > FORMER_MAX:
        raise action_error(f"Nothing was changed: a zone keeps {FORMER_MAX} former keys at most")
    _store(call, AttributeCipher(new.keys[0], old.keys if old else ()))
    if old is None:
        call.warn("What the lost key encrypted stays unreadable. Set those attributes again.")
    if call.membership.epoch:
        call.warn(
            "Now replace the zone's federation key: onezone federation replace-key"
            if old
            else "The zone's federation key is lost too. Join again with a new token."
        )
    return oid


def _has_only_records(call: Call) -> bool:
    """Return True if no attribute was ever encrypted, but VM backups may depend on the old key.

    A VM's backup contains a record that is protected with that key. So this is assumed if the zone
    has ever had a VM.
    """
    has_had_vms = counters.last_oid(call.reader, Vm.KIND.table) >= 0
    return has_had_vms and sealing.is_zones_key(call.reader, None)


def _parse(old_key: str) -> AttributeCipher:
    """Build a cipher from the text of a key. Raise ``Failure`` if the text is invalid."""
    try:
        return AttributeCipher(old_key.strip())
    except ValueError as error:
        raise action_error(f"The old key is no one_key: {error}", attribute="old_key") from None


def _store(call: Call, cipher: AttributeCipher) -> None:
    """Make ``cipher`` the zone's key in the database.

    Stores its former keys, and a check value by which servers verify their key file. The private
    key that identifies the zone in a federation, if any, is re-encrypted at once, and all else by
    data migrations.

    Raises a transient ``Failure`` while a running server lacks the key, which may be on its way.
    """
    if lacking := sealing.peers_without(call, cipher):
        raise transient(
            f"Nothing was changed: the leader's new one_key is not on {', '.join(lacking)} yet",
            Code.ACTION,
        )
    with Draft(call) as draft:
        draft.put(attributes.ROWS, sealing.key_mark(cipher))
        draft.put(attributes.ROWS, sealing.former_keys(cipher))
        if len(cipher.keys) > 1:
            reencryption.begin(draft)
        if protection.is_on(call.reader):
            # Every decision waits for this row, so none reads with one key and writes with another.
            draft.overwrite(attributes.ROWS, protection.ON)
        if own := call.membership.credentials:
            resealed = certificates.resealed(own, cipher)
            draft.put(attributes.ROWS, replace(call.membership, credentials=resealed).row())
