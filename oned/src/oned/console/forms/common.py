"""The console forms for renaming and deleting, which work alike for many kinds of objects."""

from collections.abc import Iterator
from typing import ClassVar

from lxml import etree

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.fields import Field
from oned.console.viewer import Viewer
from oned.model.pools import objects
from oned.model.pools.objects import Kind

_NAMES_TRIED = 100


def name_field(default: str = "") -> Field:
    return Field("NAME", "Name", default=default, is_required=True)


def free_name(viewer: Viewer, kind: Kind, name: str) -> str:
    """Return the first of ``name``, ``name-2``, ... that none of the user's ``kind`` objects has.

    Returns "" if the first ``_NAMES_TRIED`` are all taken.
    """
    reader = viewer.services.database.reader
    names = (f"{name}-{number}" if number > 1 else name for number in range(1, _NAMES_TRIED + 1))
    return next(
        (
            candidate
            for candidate in names
            if objects.named(reader, kind, candidate, viewer.uid) is None
        ),
        "",
    )


class _OfObject(Form):
    NOUN: ClassVar[str]

    def shown(self) -> etree._Element:
        """Return the XML of the form's object, as the user may see it."""
        if self.NOUN == "secgroup":
            return self.viewer.security_group(self.id)
        if self.NOUN == "vn":
            return self.viewer.network(self.id)
        return self.viewer.document(f"one.{self.NOUN}.info", self.id)


class _Rename(_OfObject):
    TITLE = "Rename"

    def fields(self) -> Iterator[Field]:
        """Ask for the new name, prefilled with the current one."""
        yield name_field(self.shown().findtext("NAME", ""))

    def call(self) -> ApiCall:
        return ApiCall(f"one.{self.NOUN}.rename", self.id, self.values["NAME"])


class _Delete(_OfObject):
    TITLE = "Delete"

    def call(self) -> ApiCall:
        return ApiCall(f"one.{self.NOUN}.delete", self.id)


_DELETING = {
    "image": "This deletes it and its data for good.",
    "template": "This deletes the template for good. Its images and VMs stay.",
    "vn": "This deletes the network for good.",
    "secgroup": "This deletes the security group and its rules for good.",
    "host": "This removes the host from the zone. The machine itself is not changed.",
    "datastore": "This removes the datastore from the zone. Its storage is not changed.",
    "backupjob": "This deletes the job, so its VMs are no longer backed up. Their backups stay.",
    "group": "This deletes the group for good.",
}

for _noun, _warning in _DELETING.items():
    type("Delete", (_Delete,), {"NAME": f"{_noun}-delete", "NOUN": _noun, "WARNING": _warning})
for _noun in ("image", "template", "vn", "secgroup", "backupjob"):
    type("Rename", (_Rename,), {"NAME": f"{_noun}-rename", "NOUN": _noun})
