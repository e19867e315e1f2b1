"""How a DISK names its image and a NIC its network: by id, or by name and owner."""

from collections.abc import Mapping

from oned.model.access.permissions import Right
from oned.model.accounts.users import User
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.pools import objects
from oned.model.pools.names import NAME_LENGTH_MAX
from oned.model.pools.objects import Kind

_ID_DIGITS_MAX = 10
_NAMING = {
    "IMAGE": ("IMAGE", "an image", "DISK"),
    "VNET": ("NETWORK", "a network", "NIC"),
    "VM_GROUP": ("VMGROUP", "a VM group", "VMGROUP"),
}


def find_id(
    call: Call, kind: Kind, device: Mapping[str, str], uid: int, *, advises: bool = False
) -> int:
    """Return the ID of the image, network or VM group that a vector such as DISK refers to.

    A name is looked up among the objects of user ``uid``, unless the vector names an owner. Neither
    rights nor the existence of a given ID are checked. With ``advises``, the error for an unknown
    name says whether the caller may use another owner's object of that name, which takes a search.

    Raises:
        Failure: an ID is malformed, or a name is unknown.
    """
    key, called, vector = _NAMING[kind.root]
    if device.get(f"{key}_ID"):
        return _id(device, f"{key}_ID")
    if device.get(f"{key}_UID"):
        uid = _id(device, f"{key}_UID")
    elif device.get(f"{key}_UNAME"):
        owner = objects.named(call.reader, User.KIND, device[f"{key}_UNAME"])
        if owner is None:
            raise internal_error(
                f"User set in {key}_UNAME does not exist", attribute=f"{key}_UNAME"
            )
        uid = owner
    name = device.get(key, "")
    oid = objects.named(call.reader, kind, name, uid)
    if oid is None:
        advice = f" {_advice(call, kind, name)}" if advises else ""
        raise internal_error(
            f"User {uid} does not own {called} with name: {name[:NAME_LENGTH_MAX]} ."
            f" Set {key}_UNAME or {key}_UID of owner in {vector}."
            + (advice or " If it should be this user's own, check the name."),
            attribute=key,
        )
    return oid


def _advice(call: Call, kind: Kind, name: str) -> str:
    """Say which object called ``name`` the caller may use, if any. Others are not revealed."""
    key, called, _ = _NAMING[kind.root]
    noun = called.partition(" ")[2]
    for oid in objects.all_named(call.reader, kind, name):
        stored = objects.read_body(call.reader, kind, oid)
        if stored and call.may(needs(Right.USE, stored[0], kind, lock=False)):
            return f"For the {noun} of that name that you may use, give its ID: {key}_ID = {oid}."
    return f"No {noun} of that name exists that you may use, so check the name."


def _id(device: Mapping[str, str], key: str) -> int:
    """Parse the item ``key`` as an ID, or raise ``Failure``."""
    if not device[key].isdecimal() or len(device[key]) > _ID_DIGITS_MAX:
        raise internal_error(f"Wrong ID set in {key}", attribute=key)
    return int(device[key])
