"""The file in a backup that has the VM's UEFI variables and encrypted TPM state."""

from __future__ import annotations

import json
from typing import NamedTuple, TypedDict

FIRMWARE = "vm.firmware"
"""Holds a ``SavedFirmware``. A backup may lack it, as that of a VM without such state does."""

LENGTH_MAX = 900_000
"""The most characters of that file. A TPM's state has less than 200 KiB, and typically 5."""

NONCE_BYTES = 12

UNREADABLE_TPM = "The TPM's state in the backup is damaged, or needs another one_key"


class TpmKeys(TypedDict, total=False):
    """The part of an order's work that lets the host encrypt or decrypt a TPM's state.

    Attributes:
        tpm_of: the ID of the VM that is or was backed up.
        tpm_keys: that VM's keys in hexadecimal, the current one first. The leader adds them when it
            sends the order, and they must not be stored.
    """

    tpm_of: int
    tpm_keys: list[str]


class SavedFirmware(NamedTuple):
    """The content of the file ``FIRMWARE``. Each field is "" if the backup lacks that state.

    Attributes:
        variables_kind: names the firmware that the variables belong to.
        variables: from ``uefi_variables.pack``.
        tpm: the nonce, ciphertext and tag of AES-256-GCM, in base64.
    """

    variables_kind: str = ""
    variables: str = ""
    tpm: str = ""

    def render(self) -> str:
        """Return the file's text, which is JSON without white space."""
        return json.dumps(self._asdict(), separators=(",", ":")).replace(" ", r"\u0020")

    @staticmethod
    def parse(text: str) -> SavedFirmware:
        """Read the file's text, or raise ``ValueError``."""
        try:
            fields = json.loads(text[:LENGTH_MAX])
            values = [fields[name] for name in SavedFirmware._fields]
        except (LookupError, TypeError, RecursionError) as error:
            raise ValueError("it lacks a field") from error
        if not all(isinstance(value, str) and value.isprintable() for value in values):
            raise ValueError("a field is no text")
        return SavedFirmware(*values)
