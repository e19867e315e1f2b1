"""CONTEXT/TOKEN: the secret with which a guest calls OneGate.

A token has OpenNebula's format, so its own OneGate server accepts it too. It is never stored.
It is computed with the TOKEN_PASSWORD of the *signer*, the user in the VM's CREATED_BY.
"""

from oned.base.advice import Advice, here
from oned.model.access.callers import SERVER, Caller
from oned.model.access.permissions import Right
from oned.model.accounts.disclosure import TOKEN_PASSWORD
from oned.model.accounts.users import User
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.model.pools.encryption import KEY_LENGTH, AttributeCipher
from oned.model.tables import at_rest
from oned.resources.vms import callers
from oned.resources.vms.model import Vm

_OPENNEBULAS_REFUSAL = "TOKEN set, but onegate endpoint was not defined in oned.conf."
_NO_ENDPOINT = Advice(
    _OPENNEBULAS_REFUSAL,
    kubernetes=f"{_OPENNEBULAS_REFUSAL} An administrator must set spec.oneGate.endpoint.",
)


def grant(call: Call, vm: Vm) -> dict[str, str]:
    """Enable OneGate for a VM, and return the context items ONEGATE_ENDPOINT and VMID.

    Unless the VM already has a valid token, its owner becomes the signer. Raises ``Failure`` if
    OneGate is not available, or if the new signer's TOKEN_PASSWORD is too short.
    """
    if not call.config.onegate.endpoint:
        raise internal_error(_NO_ENDPOINT.fit(here()))
    if not token(call, vm):
        if not _cipher(call.load(User, vm.uid)):
            raise internal_error(
                f"CONTEXT/TOKEN needs a {TOKEN_PASSWORD} of at least {KEY_LENGTH} characters in"
                f" the template of user {vm.uid}"
            )
        vm.spec.set("CREATED_BY", str(vm.uid))
    return {"ONEGATE_ENDPOINT": call.config.onegate.endpoint, "VMID": str(vm.oid)}


def signer(call: Call, vm: Vm) -> User | None:
    """Return the VM's signer, or None if there is none or that user may no longer manage the VM.

    The signer can compute the token, so the token must expire with that right.
    """
    uid = vm.spec.get("CREATED_BY")
    user = User.load(call.reader, int(uid)) if uid.isdecimal() else None
    right = access.needs(Right.MANAGE, vm, Vm.KIND, lock=False)
    return user if user and not access.refusal(caller_of(user), right, call.rules) else None


def caller_of(user: User) -> Caller:
    """Return a ``Caller`` that acts as ``user``, with all of the user's groups."""
    return Caller(user.oid, user.gid, user.name, user.gname, frozenset(user.groups), SERVER.umask)


def owner_of(user: User, vm: Vm) -> Caller:
    """Return the ``Caller`` for a guest's calls to OneGate, which acts as ``user``.

    If the VM has a group restriction (``vm.egid``), the caller is limited to that group. So a login
    that is restricted to one group cannot gain other groups through a VM.
    """
    return callers.limited(caller_of(user), vm.egid)


def token(call: Call, vm: Vm) -> str:
    """Return the VM's token; empty if it asks for none, or has lost its signer or key."""
    user = signer(call, vm) if checks.is_yes(vm.spec.vector("CONTEXT") or {}, "TOKEN") else None
    cipher = _cipher(user) if user else None
    return cipher.seal(f"{vm.oid}:{vm.stime}") if cipher else ""


def _cipher(user: User) -> AttributeCipher | None:
    """Return a cipher for the user's TOKEN_PASSWORD, or None if it is short or unreadable."""
    key = user.template.get(TOKEN_PASSWORD)
    return AttributeCipher(key) if len(key) >= KEY_LENGTH and not at_rest.is_sealed(key) else None
