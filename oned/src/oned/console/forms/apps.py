"""The form that imports a marketplace app: its images, and then a VM template that uses them."""

from collections.abc import Iterator
from functools import cached_property
from typing import NamedTuple

from lxml import etree

from oned.base.errors import TemplateError
from oned.console.forms.base import ApiCall, Form, Send
from oned.console.forms.common import name_field
from oned.console.forms.fields import Field, Refused
from oned.console.forms.images import datastore_field
from oned.model.calls import access
from oned.model.calls.failures import action_error, from_template
from oned.model.common.lists import ALL, FROM_START, TO_END
from oned.model.pools import objects
from oned.model.pools.objects import Kind
from oned.resources.images.model import Image
from oned.resources.markets.model import App, AppState, AppType
from oned.resources.templates.vm_templates import VmTemplate
from oned.template import Template, apps


class _Content(NamedTuple):
    """The image apps by name, the disks that name them, and the VM template if there is one."""

    parts: dict[str, etree._Element]
    disks: list[dict[str, str]]
    template: Template | None
    has_files: bool


class Import(Form):
    NAME = "app-import"
    TITLE = "Import app"
    EDITS = False

    @cached_property
    def _app(self) -> etree._Element:
        """The XML of the app to import. Raises ``Failure`` if the app is not ready."""
        return self._ready_app(self.id)

    def _ready_app(self, oid: int) -> etree._Element:
        """Return an app's XML. Raise ``Failure`` if it is not READY or the user may not read it."""
        app = self.viewer.document("one.marketapp.info", oid)
        if (state := AppState(int(app.findtext("STATE", "")))) != AppState.READY:
            raise action_error(f"The app {app.findtext('NAME')} is not ready: {state.name.lower()}")
        return app

    @cached_property
    def _content(self) -> _Content:
        """The app's images, disks and VM template. Raises ``Failure`` if it cannot be imported."""
        app = self._app
        kind = int(self._app.findtext("TYPE", ""))
        try:
            if kind == AppType.IMAGE:
                parts = {"": app}
                disks = [{"APP": "", apps.POSITION: "0"}]
                path = "TEMPLATE/VMTEMPLATE64"
                template = apps.parsed(app, path) if app.findtext(path) else None
            elif kind == AppType.VMTEMPLATE:
                disks, template = apps.disks(app), apps.parsed(app, "APPTEMPLATE64")
                parts = {disk.get("APP", ""): self._part(disk.get("APP", "")) for disk in disks}
            else:
                raise action_error("Only images and VM templates can be imported")
            has_files = any(apps.is_file(apps.image_template(part, "")) for part in parts.values())
        except TemplateError as error:
            raise from_template(error) from None
        return _Content(parts, disks, template, has_files)

    def _part(self, name: str) -> etree._Element:
        """Return the XML of the image app ``name``, which has the imported app's owner.

        Raises ``Failure`` if it is missing or not ready. Another owner's app of that name could
        contain anything, so it is never used.
        """
        owner = int(self._app.findtext("UID", ""))
        if (oid := objects.named(self.viewer.call().reader, App.KIND, name, owner)) is None:
            raise action_error(f"The marketplace lacks {name}, which is a disk of this app")
        return self._ready_app(oid)

    def fields(self) -> Iterator[Field]:
        """Ask for a name, and for the image and file datastores that the app needs."""
        content = self._content
        yield name_field(self._app.findtext("NAME", ""))
        if content.parts:
            yield datastore_field(self.viewer)
        if content.has_files:
            yield datastore_field(self.viewer, for_files=True)

    def notes(self) -> list[str]:
        """Return a note that says how many images, and whether a template, will be created."""
        count = len(self._content.parts)
        created = [] if not count else ["an image"] if count == 1 else [f"{count} images"]
        if self._content.template is not None:
            created.append("a VM template")
        return [f"This creates {' and '.join(created)} of your own."]

    def _images(self) -> dict[str, Template]:
        """Return the template of each image to create, keyed by the name of its source app.

        The key is "" if the imported app is itself an image.
        """
        name = self.values["NAME"]
        return {
            app_name: apps.image_template(part, f"{name}-disk-{index}" if app_name else name)
            for index, (app_name, part) in enumerate(self._content.parts.items())
        }

    def _allocation(self, image: Template) -> ApiCall:
        """Build the call that creates an image in the chosen image or file datastore."""
        datastore = self.number("FILE_DATASTORE" if apps.is_file(image) else "DATASTORE_ID")
        return ApiCall("one.image.allocate", image.to_text(), datastore)

    def _own(self, kind: Kind, name: str) -> int | None:
        """Return the ID of the user's own object of this kind and name, or None."""
        return objects.named(self.viewer.call().reader, kind, name, self.viewer.uid)

    def call(self) -> ApiCall:
        """Build the import's first call, which creates the first image or else the VM template.

        The names and the right to create a template are checked first, so that an import does not
        stop halfway. Raises ``Failure`` if a check fails.
        """
        images = list(self._images().values())
        wanted = [(Image.KIND, it.get("NAME")) for it in images]
        if self._content.template is not None:
            self.viewer.call().authorize(access.create(VmTemplate.KIND))
            wanted.append((VmTemplate.KIND, self.values["NAME"]))
        for kind, name in wanted:
            if self._own(kind, name) is not None:
                raise Refused(
                    "NAME", f"You already have the {kind.root.lower().removeprefix('vm')} {name}"
                )
        return self._allocation(images[0]) if images else self._template_call({})[0]

    def _template_call(self, ids: dict[str, int]) -> tuple[ApiCall, list[str]]:
        """Build the call that creates the VM template, given the new images' IDs by app name.

        Also returns notes on references to other objects, and on dropped security groups.
        """
        assert self._content.template is not None
        template = self._content.template.copy()
        images = self._images()
        for disk in self._content.disks:
            app_name = disk.get("APP", "")
            apps.attach(template, ids[app_name], images[app_name], disk)
        template.set("NAME", self.values["NAME"])
        zone = self.viewer.services.zone_id
        notes = apps.foreign_references(self._content.template, self._app, lambda: zone)
        notes += apps.drop_unusable_groups(template, self._usable_groups)
        return ApiCall("one.template.allocate", template.to_text(), self.id), notes

    def _usable_groups(self) -> set[str]:
        """Return the IDs of the security groups that the user may see."""
        chosen = self.viewer.read("one.secgrouppool.info", ALL, FROM_START, TO_END).chosen
        return {str(oid) for (oid,) in self.viewer.call().reader.rows(*chosen.ids())}

    async def follow_up(self, answer: int, send: Send) -> list[str]:
        """Create the remaining images and the VM template, if any. Return notes for the user.

        ``answer`` is the ID of the object that the first call created. Sets ``self.page``, which
        the browser opens next, to the new template, or else to the image.
        """
        ids: dict[str, int] = {}
        for app_name, image in self._images().items():
            ids[app_name] = await send(self._allocation(image)) if ids else answer
        self.page = f"images/{answer}"
        if self._content.template is None:
            return []
        call, notes = self._template_call(ids)
        oid = await send(call) if ids else answer
        self.page = f"templates/{oid}"
        return notes
