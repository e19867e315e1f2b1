"""Console forms that add a datastore, or change its storage.

A *storage* is one choice of where the content is kept, such as NFS or LVM. It implies the drivers:
DS_MAD manages images, and TM_MAD the disks of VMs.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.common import name_field
from oned.console.forms.fields import Field, Option, Refused
from oned.console.forms.hosts import cluster_field
from oned.model.access.permissions import Right
from oned.model.common.verbs import APPEND
from oned.model.tables.orders import DUMMY
from oned.resources.datastores import attributes, backends, buckets, repositories
from oned.resources.datastores.model import Datastore, Type
from oned.template import Template, types

_SYNONYMS = {"ssh": "local", "qcow2": "shared"}
_PURPOSES = {
    Type.IMAGE_DS: "Images and ISOs",
    Type.SYSTEM_DS: "Disks of running VMs",
    Type.BACKUP_DS: "Backups",
    Type.FILE_DS: "Kernels and context files",
}


@dataclass(frozen=True)
class _Storage:
    """A place for a datastore's content: the attributes that select it, and its own fields."""

    label: str
    drivers: Mapping[str, str]
    fields: Sequence[Field] = ()
    note: str = ""

    def without_images(self) -> _Storage:
        """Return a copy for a system datastore, with TM_MAD as its only driver."""
        return replace(self, drivers={"TM_MAD": self.drivers["TM_MAD"]})


def _prompted(backend: backends.Backend) -> _Storage:
    """Build the storage choice for a backend, with a field for each setting in its ``prompts``."""
    fields = [
        Field(
            prompt.name,
            prompt.label,
            default=prompt.default,
            hint=prompt.hint,
            is_required=bool(prompt.default),
        )
        for prompt in backend.prompts
    ]
    return _Storage(backend.title, {"DS_MAD": backend.ds_mad, "TM_MAD": backend.tm_mads[0]}, fields)


def _secret(name: str, label: str, hint: str = "") -> Field:
    """Build a required password field."""
    return Field(name, label, hint=hint, is_required=True, control="password")


def _server(host: str, user: str) -> tuple[Field, Field]:
    """Build the fields for a backup server and its SSH user, given their attribute names."""
    hint = "The zone and all hosts must be able to log in there by SSH."
    return (
        Field(host, "Backup server", repositories.PLACES[host], hint=hint, is_required=True),
        Field(user, "User", repositories.PLACES[user], repositories.LOGIN, is_required=True),
    )


_STORAGE_HOST = Field(
    "BRIDGE_LIST",
    "Storage host",
    attributes.STORAGE_HOSTS,
    hint="One of the hosts, or a machine at which the zone and all hosts can log in by SSH.",
    is_required=True,
)
_PASSWORD = _secret(
    "RESTIC_PASSWORD", "Encryption password", "Keep a copy: nobody can read the backups without it."
)
_OF_FILES = {
    "host": _Storage("A storage host", {"DS_MAD": "fs", "TM_MAD": "local"}, [_STORAGE_HOST]),
    "shared": _Storage(
        "A shared mount, such as NFS",
        {"DS_MAD": "fs", "TM_MAD": "shared"},
        note="Mount it on every host, at the path that the datastore's page shows.",
    ),
}
_OF_VOLUMES = {
    **{it.ds_mad: _prompted(it) for it in backends.ALL if it.prompts},
    "lvm": _Storage(
        "LVM on a SAN",
        {"DS_MAD": "lvm", "TM_MAD": "lvm"},
        note="An image datastore needs the volume group vg-one-ID, with its own ID.",
    ),
}
_SIMULATED = _Storage(
    "Simulated", {"DS_MAD": DUMMY, "TM_MAD": DUMMY}, note="It keeps no data, and is for trials."
)
_STORAGES: dict[Type, dict[str, _Storage]] = {
    Type.IMAGE_DS: {**_OF_FILES, **_OF_VOLUMES, DUMMY: _SIMULATED},
    Type.FILE_DS: {**_OF_FILES, DUMMY: _SIMULATED},
    Type.SYSTEM_DS: {
        "local": _Storage("Each host's own disk", {"TM_MAD": "local"}),
        "shared": _OF_FILES["shared"].without_images(),
        **{name: it.without_images() for name, it in _OF_VOLUMES.items()},
    },
    Type.BACKUP_DS: {
        "restic": _Storage(
            "A backup server, with restic",
            {"DS_MAD": "restic", "RESTIC_BACKEND": "SFTP"},
            [*_server("RESTIC_SFTP_SERVER", "RESTIC_SFTP_USER"), _PASSWORD],
        ),
        "s3": _Storage(
            "An S3 bucket, with restic",
            {"DS_MAD": "restic", "RESTIC_BACKEND": "S3"},
            [
                *(
                    Field(name, label, buckets.PLACES[name], hint=hint, is_required=not hint)
                    for name, label, hint in (
                        ("RESTIC_S3_BUCKET", "Bucket", ""),
                        ("RESTIC_S3_ENDPOINT", "Endpoint", "Empty: Amazon."),
                        ("RESTIC_S3_REGION", "Region", "Empty: us-east-1."),
                    )
                ),
                *map(_secret, buckets.KEYS, ("Access key ID", "Secret access key"), strict=False),
                _PASSWORD,
            ],
        ),
        "rsync": _Storage(
            "A backup server, with rsync", {"DS_MAD": "rsync"}, _server("RSYNC_HOST", "RSYNC_USER")
        ),
        DUMMY: replace(_SIMULATED, drivers={"DS_MAD": DUMMY}),
    },
}


class _WithStorage(Form):
    """Base of the forms that ask for a storage. ``storage`` is the current choice."""

    storage: _Storage

    def storage_field(self, kind: Type, default: str = "") -> Field:
        """Return the field that selects a storage, and set ``self.storage`` to the current choice.

        The field is named after the datastore type ``kind``, because its options depend on the
        type.
        """
        storages = _STORAGES[kind]
        options = [Option(name, it.label) for name, it in storages.items()]
        words = types.Choice(*storages)
        field = Field(kind.name, "Storage", words, default, is_required=True, options=options)
        self.storage = storages[field.read(self.typed.get(field.name, "")) or field.preset]
        return replace(field, supplies=("DS_MAD", "TM_MAD"))

    def with_drivers(self, template: Template) -> Template:
        """Set the chosen storage's driver attributes in ``template``, and return it."""
        for name, value in self.storage.drivers.items():
            template.set(name, value)
        return template

    def notes(self) -> list[str]:
        """Return the chosen storage's setup note, if it has one."""
        return [self.storage.note] if self.storage.note else []


class NewDatastore(_WithStorage):
    NAME = "datastore-create"
    TITLE = "Add datastore"

    def fields(self) -> Iterator[Field]:
        """Ask for name, content type, storage with its settings, and cluster. Sets ``storage``."""
        yield name_field()
        options = [Option(kind.name, label) for kind, label in _PURPOSES.items()]
        words = types.Choice(*Type.__members__)
        purpose = Field("TYPE", "Content", words, is_required=True, options=options)
        yield purpose
        kind = Type[purpose.read(self.typed.get("TYPE", "")) or purpose.preset]
        yield self.storage_field(kind)
        yield from self.storage.fields
        yield cluster_field(self)

    def call(self) -> ApiCall:
        """Build the call that creates the datastore with the chosen storage's drivers."""
        template = self.template("NAME", "TYPE", *[it.name for it in self.storage.fields])
        text = self.with_drivers(template).to_text()
        return ApiCall("one.datastore.allocate", text, self.number("CLUSTER"))


class SetStorage(_WithStorage):
    """Changes a datastore's storage or its settings.

    It asks for secrets only if the storage changes: a new password would not open old backups.
    """

    NAME = "datastore-storage"
    TITLE = "Set storage"

    @cached_property
    def _datastore(self) -> Datastore:
        """The datastore. Raises ``Failure`` unless the user may manage it."""
        return self.viewer.call().load_authorized(Datastore, self.id, Right.MANAGE)

    @cached_property
    def _present(self) -> str:
        """The name of the storage that matches the datastore's drivers, or "" if none does."""
        datastore = self._datastore
        drivers = {
            "DS_MAD": datastore.ds_mad,
            "TM_MAD": _SYNONYMS.get(datastore.tm_mad, datastore.tm_mad),
            "RESTIC_BACKEND": "S3" if buckets.is_s3(datastore) else "SFTP",
        }
        storages = _STORAGES[Type(datastore.type)].items()
        return next(
            (name for name, storage in storages if storage.drivers.items() <= drivers.items()), ""
        )

    @property
    def _former(self) -> _Storage:
        """The storage that the datastore has before this change."""
        return _STORAGES[Type(self._datastore.type)][self._present]

    @property
    def _is_replaced(self) -> bool:
        """Whether the user has chosen a different storage than the current one."""
        return self.storage is not self._former

    def fields(self) -> Iterator[Field]:
        """Ask for the storage and its settings, and set ``storage``.

        Raises ``Refused`` if the datastore has drivers that this form does not offer.
        """
        datastore = self._datastore
        if not self._present:
            raise Refused("", "Its drivers can be changed only with onedatastore update")
        yield self.storage_field(Type(datastore.type), self._present)
        for field in self.storage.fields:
            if field.control != "password":
                default = datastore.template.get(field.name) or field.default
                yield replace(field, default=default, is_proposal=self._is_replaced)
            elif self._is_replaced:
                yield field

    def call(self) -> ApiCall:
        """Build the call that updates the changed settings.

        For a different storage, it also sets the drivers and clears the former settings, except
        secrets.
        """
        changed = Template()
        # A storage host that is left over would still get the work of a shared mount.
        for field in self._former.fields if self._is_replaced else ():
            if field.control != "password" and self._datastore.template.get(field.name):
                changed.set(field.name, "")
        for name in self.asked if self._is_replaced else self.changed:
            if name not in Type.__members__:
                changed.set(name, self.values[name])
        text = (self.with_drivers(changed) if self._is_replaced else changed).to_text()
        return ApiCall("one.datastore.update", self.id, text, APPEND)
