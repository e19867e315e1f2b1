"""Creates images and a VM template from an app. As in OpenNebula, the client does this."""

from __future__ import annotations

from typing import TYPE_CHECKING

from oned.cli.declare.values import number
from oned.cli.programs.onemarketapp import STATE, TYPE, compat, decoded
from oned.cli.programs.onemarketapp.created import Created
from oned.cli.terminal import echo
from oned.cli.toolkit.resource import CommandError, Resource
from oned.errors import TemplateError
from oned.template import Template, Vector

if TYPE_CHECKING:
    from lxml.etree import _Element

    from oned.cli.toolkit.session import Session

NAMING_IMAGE = ("IMAGE", "IMAGE_ID", "IMAGE_UID", "IMAGE_UNAME")
POSITION = "POSITION"
"""In the DISK of an app: its place among all disks, which include volatile ones."""

_OF_OS = {"KERNEL": "KERNEL_DS", "RAMDISK": "INITRD_DS"}
_FILE_TYPES = (*_OF_OS, "CONTEXT")
_FILE_DATASTORE = 2
_GROUPS = "SECURITY_GROUPS"
_OF_APP = ("NAME", "APP", POSITION, *NAMING_IMAGE)


class Export:
    """One export into a datastore. ``files`` is the file datastore, or -1 for the first."""

    def __init__(self, session: Session, datastore: int, files: int) -> None:
        self._session, self._datastore, self._files = session, datastore, files
        self.created = Created(session)

    def run(self, app: _Element, name: str, vm_name: str, base: int, *, only_image: bool) -> None:
        """``base`` is a VM template to use instead of an image app's own, or -1."""
        if STATE(app) != "rdy":
            raise CommandError("App is not READY")
        with self.created:
            if TYPE(app) == "IMAGE":
                self._export_image(app, name, vm_name, base, only_image=only_image)
            elif TYPE(app) != "VMTEMPLATE":
                raise CommandError(f"App type {TYPE(app)} not supported")
            elif base >= 0 or only_image:
                raise CommandError("--template and --no are for image apps.")
            else:
                self._export_template(app, name, vm_name)

    def _export_image(
        self, app: _Element, name: str, vm_name: str, base: int, *, only_image: bool
    ) -> None:
        has_own = not only_image and base < 0 and bool(app.findtext("TEMPLATE/VMTEMPLATE64"))
        template = _parsed(app, "TEMPLATE/VMTEMPLATE64") if has_own else Template()
        image = self._create_image(app, name)
        if has_own or (base >= 0 and not only_image):
            _attach(template, image, {POSITION: "0"})
            if has_own:
                self._create_template(app, template, vm_name)
            else:
                oid = self.created.call("one.template.clone", base, vm_name, False)
                self._session.call("one.template.update", oid, template.to_text(), 1)

    def _export_template(self, app: _Element, name: str, vm_name: str) -> None:
        template = _parsed(app, "APPTEMPLATE64")
        disks = [
            {str(it.tag): it.text or "" for it in each} for each in app.iterfind("TEMPLATE/DISK")
        ]
        pool = self._session.pool(Resource("marketapp"))
        parts = {each.get("APP", ""): _find(pool, app, each.get("APP", "")) for each in disks}
        images = {
            called: self._create_image(part, f"{name}-disk-{at}")
            for at, (called, part) in enumerate(parts.items())
        }
        for disk in disks:
            _attach(template, images[disk["APP"]], disk)
        self._create_template(app, template, vm_name)

    def _create_image(self, app: _Element, name: str) -> tuple[int, str]:
        """Return its ID and its type."""
        template = _parsed(app, "APPTEMPLATE64")
        template.set("NAME", name)
        template.set("FROM_APP", app.findtext("ID", ""))
        kind = template.get("TYPE").upper()
        datastore = self._file_datastore() if kind in _FILE_TYPES else self._datastore
        return self.created.call("one.image.allocate", template.to_text(), datastore), kind

    def _file_datastore(self) -> int:
        if self._files >= 0:
            return self._files
        for each in self._session.pool(Resource("datastore")):
            if number(each, "TYPE") == _FILE_DATASTORE:
                return number(each, "ID")
        raise CommandError("The app has a file, and there is no file datastore for it.")

    def _create_template(self, app: _Element, template: Template, name: str) -> None:
        """The server checks restricted attributes by the app's author, not by who exports it."""
        template.set("NAME", name)
        nics = template.vectors("NIC")
        template.remove("NIC")
        for nic in nics:
            template.add("NIC", self._with_usable_groups(nic))
        compat.check_restricted(self._session, app, template)
        self.created.call("one.template.allocate", template.to_text(), number(app, "ID"))

    def _with_usable_groups(self, nic: Vector) -> Vector:
        """Drop the security groups that the user cannot use, with which the VM would not start.

        Without a group, the NIC only passes less traffic.
        """
        if not (named := nic.get(_GROUPS, "").replace(",", " ").split()):
            return nic
        usable = {each.findtext("ID") for each in self._session.pool(Resource("secgroup"))}
        for oid in (it for it in named if it not in usable):
            echo(f"Left out security group {oid}, which you cannot use.", err=True)
        return Vector({**nic, _GROUPS: ",".join(it for it in named if it in usable)})


def _parsed(app: _Element, path: str) -> Template:
    try:
        return Template.parse(decoded(app, path))
    except TemplateError as error:
        called = path.rpartition("/")[2]
        raise CommandError(
            f"{called} of app {app.findtext('ID')} is no template: {error}"
        ) from None


def _find(pool: _Element, app: _Element, name: str) -> _Element:
    """The app of a disk. Another owner's app of that name could be any disk, so it never counts."""
    for each in pool:
        if (each.findtext("NAME"), each.findtext("UID")) == (name, app.findtext("UID")):
            if STATE(each) != "rdy":
                raise CommandError(f"App `{name}` is not READY")
            return each
    raise CommandError(f"App `{name}` of {app.findtext('UNAME')} not found")


def _attach(template: Template, image: tuple[int, str], disk: dict[str, str]) -> None:
    oid, kind = image
    file = f"$FILE[IMAGE_ID={oid}]"
    if kind in _OF_OS:
        template.set("OS", Vector({**(template.vector("OS") or {}), _OF_OS[kind]: file}))
    elif kind == "CONTEXT":
        context = dict(template.vector("CONTEXT") or {})
        context["FILES_DS"] = f"{context.get('FILES_DS', '')} {file}".lstrip()
        template.set("CONTEXT", Vector(context))
    else:
        disks, position = template.vectors("DISK"), disk.get(POSITION, "")
        items = {key: it for key, it in disk.items() if key not in _OF_APP} | {"IMAGE_ID": str(oid)}
        disks.insert(int(position[:4]) if position.isdecimal() else len(disks), Vector(items))
        template.remove("DISK")
        for each in disks:
            template.add("DISK", each)
