"""Variables such as ``$NAME`` and ``$NIC[IP, NETWORK="lan"]`` in a new VM's template.

No variable may copy a secret to a place that is shown in clear text: the template, its images and
the extra attributes of ``instantiate`` can all have different authors.
"""

import re
from base64 import b64encode
from collections.abc import Mapping
from dataclasses import replace
from functools import cached_property, partial

from oned.model.access.permissions import Right
from oned.model.accounts.disclosure import TOKEN_PASSWORD
from oned.model.accounts.users import User
from oned.model.calls.access import needs
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, not_supported
from oned.model.common import checks, sealing
from oned.model.pools.objects import Kind
from oned.resources.images import Image
from oned.resources.networks import Network
from oned.resources.vms.model import Vm
from oned.template import Value, Vector

COUNT_MAX = 1024
SIZE_MAX = 256 * 1024
"""The most characters of all expanded values. A short template can repeat a long value."""

_VECTORS_MAX = 32
"""The most attributes of one name that a variable searches; more than a VM has disks or NICs."""

_DEPTH_MAX = 8
"""The deepest nesting of context items that refer to each other."""

_VARIABLE = re.compile(
    r"""
    (?<!\\) (?P<backslashes>(?:\\\\)*) \$    # an odd number of backslashes is an escape
    (?:
        (?:[1567]|2[abxy]|g?y) (?:\$[./A-Za-z0-9=]{1,86}){1,2} \$[./A-Za-z0-9]{22,}    # crypt(3)
      | (?P<name>[A-Za-z_]\w*)
        (?: \[ \s* (?P<key>[A-Za-z_]\w*) \s*
            (?: , \s* (?P<by>\w+) \s* = \s* (?P<wanted>"[^"]{0,256}"|[\w.:-]+) \s* )?
        \] )?
    )""",
    re.ASCII | re.VERBOSE,
)
_URL_CREDENTIALS = re.compile(r"(?<=://)[^/\s:]*:[^/\s]*@")


def has_variable(text: str) -> bool:
    """Return True if part of ``text`` has the form of a variable."""
    return any(match["name"] for match in _VARIABLE.finditer(text))


class Variables:
    """Replaces the variables of a VM whose disks and NICs are resolved.

    Args:
        draft: the change that creates the VM.
        vm: the VM, with its secrets decrypted.
        context: its context as the user wrote it.
    """

    def __init__(self, draft: Draft, vm: Vm, context: Mapping[str, str]) -> None:
        """Prepare to expand variables with the values of ``vm``.

        Its disks and NICs must be resolved, and its secrets decrypted. ``context`` is its CONTEXT
        as the user wrote it.
        """
        self._draft = draft
        self._vm = vm
        self._context = context
        self._count = self._size = 0
        self._open: set[str] = set()
        self._values: dict[str, list[Value]] = {}
        self._expanded: dict[str, str] = {}

    def expand(self, text: str, *, is_encrypted: bool = False) -> str:
        """Return ``text`` with its variables replaced by their values.

        ``is_encrypted`` says that the result will be stored encrypted, so it may contain secrets.
        Raises ``Failure`` for a forbidden variable or an exceeded limit.
        """
        if "$" not in text:
            return text
        return _VARIABLE.sub(partial(self._replace, is_encrypted=is_encrypted), text)

    def context_item(self, key: str) -> str:
        """Return an item of the context with its variables replaced, and cache it.

        A missing item gives "". So does a circular or too deep reference, which also adds a
        warning.
        """
        if key not in self._expanded:
            if "$" not in (text := self._context.get(key, "")):
                return text
            if key in self._open or len(self._open) > _DEPTH_MAX:
                text = f"$CONTEXT[{key}] is empty: it refers to itself, or is nested too deep."
                checks.warn(self._vm.template, text)
                self._draft.call.warn(text)
                return ""
            self._open.add(key)
            is_encrypted = self._is_secret(Vm.KIND, f"CONTEXT/{key}")
            self._expanded[key] = self.expand(text, is_encrypted=is_encrypted)
            self._open.remove(key)
        return self._expanded[key]

    def override_context(self, items: Mapping[str, str]) -> None:
        """Set items of the context that the server provides. They are not expanded."""
        self._expanded |= items

    def _replace(self, match: re.Match[str], *, is_encrypted: bool) -> str:
        """Return the replacement for one matched variable, and count it against the limits.

        Raises ``Failure`` beyond ``COUNT_MAX`` or ``SIZE_MAX``.
        """
        value = self._value(match, is_encrypted=is_encrypted)
        self._count += 1
        self._size += len(value or "")
        if self._count > COUNT_MAX or self._size > SIZE_MAX:
            raise internal_error(
                f"A VM's template has {COUNT_MAX} variables at most, with {SIZE_MAX >> 10} KiB of"
                " values. Put scripts into START_SCRIPT_BASE64"
            )
        return match[0] if value is None else match["backslashes"] + value

    def _value(self, match: re.Match[str], *, is_encrypted: bool) -> str | None:
        """Return a matched variable's value, or None for text that only looks like a variable.

        Such text occurs in passwords and scripts. Raises ``Failure`` if a secret would be copied
        into an item that is not encrypted.
        """
        parts = match.groupdict("")
        name = parts["name"].upper()
        if not name:
            return None
        if parts["key"]:
            return self._item(name, parts["key"].upper(), parts["by"], parts["wanted"].strip('"'))
        value = self._single(name)
        if value and not is_encrypted and self._is_secret(Vm.KIND, name):
            raise internal_error(
                f"${name} is encrypted, so only an item that VM_ENCRYPTED_ATTR names can use it"
            )
        is_whole_value = match.string == f"${parts['name']}"
        return "" if value is None and (is_whole_value or name in self._user_inputs) else value

    def _is_secret(self, kind: Kind, *paths: str) -> bool:
        """Return True if objects of this kind store any of these attributes encrypted."""
        return any(path in sealing.encrypted_paths(self._draft.call, kind) for path in paths)

    def _named(self, name: str) -> list[Value]:
        """Return an attribute's values from TEMPLATE, or else USER_TEMPLATE, without secrets."""
        if name not in self._values:
            values = self._public.spec.values(name) or self._public.template.values(name)
            self._values[name] = values[:_VECTORS_MAX]
        return self._values[name]

    def _single(self, name: str) -> str | None:
        """Return the value of the plain variable ``$name``, or None if it is not defined."""
        if name in {"NAME", "UID", "UNAME", "GID", "GNAME"}:
            return str(getattr(self._vm, name.lower()))
        if name == "TEMPLATE":
            return b64encode(self._public.body().encode()).decode()
        if name in self._secrets:
            return self._secrets[name]
        return next((value for value in self._named(name) if isinstance(value, str)), None)

    def _item(self, name: str, key: str, by: str, wanted: str) -> str:
        """Return the value of ``$name[key, by=wanted]``, or "" if it is missing or secret.

        ``by`` is empty if the variable has no condition. Raises ``Failure`` for the key TEMPLATE of
        a USER, NETWORK or IMAGE, and for an owner's attribute that the caller may not read.
        """
        if key == "TEMPLATE" and name in {"USER", "NETWORK", "IMAGE"}:
            raise not_supported(f"${name}[TEMPLATE]")
        if name == "USER":
            is_secret = key == TOKEN_PASSWORD or self._is_secret(User.KIND, key)
            return "" if is_secret else self._of_owner(key)
        if name == "CONTEXT":
            if self._is_secret(Vm.KIND, f"CONTEXT/{key}", f"CONTEXT/{by.upper()}"):
                return ""
            is_match = not by or self._context.get(by.upper()) == wanted
            return self.context_item(key) if is_match else ""
        for vector in self._named({"NETWORK": "NIC", "IMAGE": "DISK"}.get(name, name)):
            if isinstance(vector, Vector) and (not by or vector.get(by) == wanted):
                return self._through(vector, name, key)
        return ""

    def _of_owner(self, key: str) -> str:
        """Return an attribute of the VM's owner. Raise ``Failure`` if the caller may not read it.

        The right to manage a VM does not include reading its owner's attributes, except for
        SSH_PUBLIC_KEY.
        """
        call = self._draft.call
        if call.caller.uid != self._vm.uid and key != "SSH_PUBLIC_KEY":
            call.authorize(needs(Right.USE, self._owner, User.KIND))
        return self._owner.template.get(key)

    def _through(self, vector: Vector, name: str, key: str) -> str:
        """Return the value of ``$name[key]``, given the VM's attribute ``vector`` that it selects.

        For the ``name`` NETWORK, ``vector`` is a NIC, and ``key`` is read from its network. For
        IMAGE, it is a DISK, and ``key`` is read from its image, with credentials removed from URLs.
        Otherwise ``key`` is read from ``vector`` itself. A missing or secret value gives "".
        """
        if name == "NETWORK":
            if "NETWORK_ID" not in vector or self._is_secret(Network.KIND, key, f"AR/{key}"):
                return ""
            network = self._draft.edit(Network, int(vector["NETWORK_ID"]))
            return network.attribute(int(vector["AR_ID"]), key)
        if name == "IMAGE":
            if "IMAGE_ID" not in vector or self._is_secret(Image.KIND, key):
                return ""
            value = self._draft.edit(Image, int(vector["IMAGE_ID"])).template.get(key)
            public = _URL_CREDENTIALS.sub("", value)
            self._size += len(value) - len(public)  # the limit bounds the search, too
            return public
        return vector.get(key, "")

    @cached_property
    def _public(self) -> Vm:
        """The VM without the values of encrypted attributes."""
        redact = partial(sealing.redacted, self._draft.call, Vm.KIND)
        return replace(self._vm, spec=redact(self._vm.spec), template=redact(self._vm.template))

    @cached_property
    def _secrets(self) -> dict[str, str]:
        """The decrypted values of the top-level USER_TEMPLATE attributes that are stored
        encrypted.
        """
        template = self._vm.template
        paths = sealing.encrypted_paths(self._draft.call, Vm.KIND)
        return {name: template.get(name) for name in paths if name in template}

    @cached_property
    def _user_inputs(self) -> set[str]:
        """The names of the variables that the template's USER_INPUTS declares."""
        return {name for vector in self._vm.template.vectors("USER_INPUTS") for name in vector}

    @cached_property
    def _owner(self) -> User:
        return self._draft.call.load(User, self._vm.uid)
