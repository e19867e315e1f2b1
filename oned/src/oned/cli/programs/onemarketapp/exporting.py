"""Exports a marketplace app: creates images and a VM template from it.

As in OpenNebula, the client does this. An *image app* is one image, optionally with a VM template.
A *template app* is a VM template whose disks are other apps.
"""

from collections.abc import Iterator
from contextlib import contextmanager

lazy from lxml.etree import _Element

from oned.base.errors import TemplateError
from oned.cli.declare.values import number
from oned.cli.programs.onemarketapp import STATE, TYPE
from oned.cli.programs.onemarketapp.created import Created
from oned.cli.terminal import echo
from oned.cli.toolkit import zones
from oned.cli.toolkit.resource import CommandError, Resource
from oned.template import Template, apps
from oned.template.apps import NAMING_IMAGE, POSITION
lazy from oned.cli.toolkit.session import Session

__all__ = ["NAMING_IMAGE", "POSITION", "Export"]

_FILE_DATASTORE = 2


class Export:
    """One export into a datastore. ``files`` is the file datastore, or -1 for the first."""

    def __init__(self, session: Session, datastore: int, files: int) -> None:
        """Prepare an export whose disk images go to the datastore with the ID ``datastore``.

        Kernels and other plain files go to the file datastore ``files``, or for -1 to the first
        one.
        """
        self._session = session
        self._datastore = datastore
        self._files = files
        self.created = Created(session)

    def run(self, app: _Element, name: str, vm_name: str, base: int, *, only_image: bool) -> None:
        """Create the app's images, named after ``name``, and its VM template ``vm_name``.

        The new objects are recorded in ``self.created``, and deleted again after an error. For an
        image app, ``base`` is a VM template to copy instead of the app's own, or -1, and
        ``only_image`` skips the template.
        """
        if STATE(app) != "rdy":
            raise CommandError("App is not READY")
        with self.created, _template_errors():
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
        """Create the image ``name`` from an image app, and a VM template ``vm_name`` that uses it.

        The template is a copy of the VM template with the ID ``base``. If ``base`` is -1, the app's
        own template is used. No template is created with ``only_image``, or if there is none to
        copy.
        """
        has_own = not only_image and base < 0 and bool(app.findtext("TEMPLATE/VMTEMPLATE64"))
        template = apps.parsed(app, "TEMPLATE/VMTEMPLATE64") if has_own else Template()
        self._note_other_zone(app, template)
        image = self._create_image(app, name)
        if has_own or (base >= 0 and not only_image):
            apps.attach(template, *image, {POSITION: "0"})
            if has_own:
                self._create_template(app, template, vm_name)
            else:
                oid = self.created.call("one.template.clone", base, vm_name, False)
                template.set(apps.OWN_IMAGES, str(image[0]))
                self._session.call("one.template.update", oid, template.to_text(), 1)

    def _export_template(self, app: _Element, name: str, vm_name: str) -> None:
        """Create the images for a template app's disks, and a VM template that uses them.

        Disks that name the same app share one image.
        """
        template = apps.parsed(app, "APPTEMPLATE64")
        self._note_other_zone(app, template)
        disks = apps.disks(app)
        pool = self._session.pool(Resource("marketapp"), NAME=[it.get("APP", "") for it in disks])
        parts = {disk.get("APP", ""): _find(pool, app, disk.get("APP", "")) for disk in disks}
        images = {
            app_name: self._create_image(part, f"{name}-disk-{at}")
            for at, (app_name, part) in enumerate(parts.items())
        }
        for disk in disks:
            apps.attach(template, *images[disk["APP"]], disk)
        self._create_template(app, template, vm_name)

    def _note_other_zone(self, app: _Element, template: Template) -> None:
        """Print a warning if ``app`` is from another zone and ``template`` names objects there."""
        notes = apps.foreign_references(template, app, lambda: zones.answering(self._session) or 0)
        for note in notes:
            echo(note, err=True)

    def _create_image(self, app: _Element, name: str) -> tuple[int, Template]:
        """Create an image from an image app, and return the image's ID and template."""
        template = apps.image_template(app, name)
        datastore = self._file_datastore() if apps.is_file(template) else self._datastore
        return self.created.call("one.image.allocate", template.to_text(), datastore), template

    def _file_datastore(self) -> int:
        """Return the ID of the file datastore that the user chose, or else of the first they may
        see.

        Raises:
            CommandError: none was chosen, and the user sees none.
        """
        if self._files >= 0:
            return self._files
        for datastore in self._session.pool(Resource("datastore"), TYPE=[_FILE_DATASTORE]):
            return number(datastore, "ID")
        raise CommandError("The app has a file, and there is no file datastore for it.")

    def _create_template(self, app: _Element, template: Template, name: str) -> None:
        """Create the VM template ``name``, without the security groups that the user cannot use.

        This changes ``template``. The server checks restricted attributes against the rights of the
        app's author, not those of the user who exports it.
        """
        template.set("NAME", name)
        for note in apps.drop_unusable_groups(template, self._usable_groups):
            echo(note, err=True)
        self.created.call("one.template.allocate", template.to_text(), number(app, "ID"))

    def _usable_groups(self) -> set[str | None]:
        """Fetch the IDs of the security groups that the user may see."""
        return {group.findtext("ID") for group in self._session.pool(Resource("secgroup"))}


@contextmanager
def _template_errors() -> Iterator[None]:
    """Re-raise a ``TemplateError`` from the block as ``CommandError``."""
    try:
        yield
    except TemplateError as error:
        raise CommandError(str(error)) from None


def _find(pool: _Element, app: _Element, name: str) -> _Element:
    """Return the app in ``pool`` that is called ``name`` and has the same owner as ``app``.

    Another owner's app of that name could hold any disk, so it is ignored.

    Raises:
        CommandError: there is no such app, or it is not READY.
    """
    for candidate in pool:
        if (candidate.findtext("NAME"), candidate.findtext("UID")) == (name, app.findtext("UID")):
            if STATE(candidate) != "rdy":
                raise CommandError(f"App `{name}` is not READY")
            return candidate
    raise CommandError(f"App `{name}` of {app.findtext('UNAME')} not found")
