"""spec.sealing, the bundle that a sealed backup carries, and the record of its restore."""

import gzip
import re
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Literal

from pydantic import Field, ValidationError

from onezone_operator import naming
from onezone_operator.errors import Invalid
from onezone_operator.models.base import Model, SecretReference
from onezone_operator.models.profile import KeyState, ProfileStatus

SEALING_KEY: Final = "sealing_key"
RECOVERY_KEY: Final = "recovery_key"
BUNDLE_KEY: Final = "bundle.json.gz"
"""The bundle's name, in its Secret and in the folder ``kubernetes`` of a backup."""

SEALED_SUFFIX: Final = ".sealed.bck"

PACKED_MAX: Final = 750_000
"""Bytes of a compressed bundle, which must fit into a Secret as base64."""

UNPACKED_MAX: Final = 16 * 2**20


class Sealing(Model):
    """Encrypts and signs backups, and adds the OneZone's spec, Secrets and ConfigMaps to them."""

    secret_ref: SecretReference
    """Secret with the key sealing_key, which cannot read backups.
    The chart's allowed.secrets must list the Secret."""


class SavedObject(Model):
    """The content of a Secret or ConfigMap, encoded as in Kubernetes."""

    kind: Literal["Secret", "ConfigMap"]
    name: str
    type: str | None = None
    data: dict[str, str] = Field(default_factory=dict, repr=False)
    binary_data: dict[str, str] = Field(default_factory=dict, repr=False)


class Bundle(Model):
    """What Kubernetes holds of a zone, apart from its volumes."""

    version: Literal[1] = 1
    zone: str
    spec: dict[str, Any] = Field(repr=False)
    own: dict[str, dict[str, str]] = Field(repr=False)
    """The data of the zone's own Secrets, whose names depend on the zone's: auth, ssh, ca and
    sealing."""
    objects: list[SavedObject]
    """The objects that the spec names."""
    profile: ProfileStatus | None = None

    def pack(self) -> bytes:
        """Serialize the bundle. Raises ``Invalid`` if it is too large."""
        plain = self.model_dump_json(by_alias=True).encode()
        packed = gzip.compress(plain, mtime=0)
        if len(packed) > PACKED_MAX or len(plain) > UNPACKED_MAX:
            raise Invalid(
                f"the Secrets and ConfigMaps of the spec take {len(plain)} bytes, and {len(packed)}"
                f" compressed; the limits are {UNPACKED_MAX} and {PACKED_MAX}"
            )
        return packed

    @classmethod
    def unpack(cls, packed: bytes) -> Bundle:
        """Decompress and parse a bundle. On failure raise ``Invalid``, without quoting secrets."""
        try:
            stream = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16)
            return cls.model_validate_json(stream.decompress(packed, UNPACKED_MAX))
        except zlib.error, ValidationError:
            raise Invalid(
                "the backup's settings are unreadable: did a newer operator write them?"
            ) from None


class Unsealed(Model):
    """The annotation that records that a OneZone has got its backup's spec and Secrets."""

    uid: str
    """The OneZone's UID, because a saved manifest may carry the annotation to another one."""
    when_active: dict[str, Any] = Field(default_factory=dict)
    """The part of the spec that is added once the zone is active."""
    left_out: list[str] = Field(default_factory=list)
    """What was not taken from the backup, and why."""
    profile: ProfileStatus | None = None
    """The profile of the backup's zone."""

    @classmethod
    def read(cls, annotations: dict[str, str], uid: str) -> Unsealed | None:
        """Parse the annotation which records that a OneZone was restored from a bundle.

        Return None if the annotation is missing, is invalid, or was written for another UID than
        ``uid``.
        """
        try:
            record = cls.model_validate_json(annotations[naming.UNSEALED_ANNOTATION])
        except KeyError, ValidationError:
            return None
        return record if record.uid == uid else None

    def annotations(self) -> dict[str, str]:
        """Return the annotation that stores this record as JSON."""
        text = self.model_dump_json(by_alias=True, exclude_defaults=True)
        return {naming.UNSEALED_ANNOTATION: text}


@dataclass(frozen=True, slots=True)
class ObservedSealing:
    """The facts about a zone's recovery keys and its bundle.

    Attributes:
        recovery_keys: the version of each Secret that has the key of a pending restore.
        bundle_uid: of the bundle's Secret; empty if there is none.
        has_bundle: whether that Secret has been filled.
        has_deposit: whether the servers' Secret has a deposit of the current spec.
        default_key: the state of the operator's Secret; None if it does not exist.
    """

    recovery_keys: Mapping[str, str] = field(default_factory=dict)
    bundle_uid: str = ""
    has_bundle: bool = False
    has_deposit: bool = False
    default_key: KeyState | None = None


def default_key_of(location: str) -> str:
    """Return the operator's Secret with the key of the sealed backup at this URL; "" if not sealed.

    A backup is in a folder with the name of its zone.
    """
    folder = location.rpartition("/")[0].rpartition("/")[2]
    is_named = location.endswith(SEALED_SUFFIX) and re.fullmatch("[a-z0-9-]{1,63}", folder)
    return naming.sealing_secret_name(folder) if is_named else ""


def deposit_name(generation: int, backup_uid: str = "") -> str:
    """Return the file name of the deposit for a generation of the spec.

    With ``backup_uid``, it names the deposit written for that backup, which has the latest Secrets.
    """
    return f"kubernetes-{generation}-{backup_uid or 'spec'}.age"


def is_deposit_of(name: str, generation: int) -> bool:
    """Return True if ``name`` is the file name of a deposit for this generation of the spec."""
    return name.startswith(f"kubernetes-{generation}-")
