"""Console forms that create images, set their persistence, and restore backups as templates."""

from collections.abc import Iterator

from lxml import etree

from oned.console.forms.base import ApiCall, Form
from oned.console.forms.common import name_field
from oned.console.forms.fields import Field, Option
from oned.console.forms.vm_base import DATASTORE_FAULTS, datastore_options
from oned.console.viewer import Viewer
from oned.model.calls import wording
from oned.resources import datastores
from oned.resources.images import attributes, uploads
from oned.template import types

_TYPES = [
    Option("OS", "Operating system disk"),
    Option("CDROM", "CD-ROM", "ISO"),
    Option("DATABLOCK", "Data disk"),
    Option("CONTEXT", "Context file"),
    Option("KERNEL", "Kernel"),
    Option("RAMDISK", "Initial RAM disk"),
]
_FILES = ("CONTEXT", "KERNEL", "RAMDISK")
_SHA256 = attributes.CHECKSUMS["SHA256"]
_URL = types.Pattern(r"https?://\S+", "an address that begins with http:// or https://")


def _free(store: etree._Element) -> str:
    """Describe a datastore's free space, such as "10 GB free"; "" if it is not measured."""
    is_measured = store.findtext("TOTAL_MB") != "0"
    return f"{wording.size(int(store.findtext('FREE_MB') or 0))} free" if is_measured else ""


def datastore_field(viewer: Viewer, *, for_files: bool = False) -> Field:
    """Build the field that selects an image datastore, or a file datastore if ``for_files``.

    It defaults to the first working datastore whose capacity has been measured.
    """
    wanted = datastores.Type.FILE_DS if for_files else datastores.Type.IMAGE_DS
    options = datastore_options(viewer, wanted, _free)
    unfit = ("", *DATASTORE_FAULTS.values())
    return Field(
        "FILE_DATASTORE" if for_files else "DATASTORE_ID",
        "File datastore" if for_files else "Datastore",
        default=next((option.value for option in options if option.detail not in unfit), ""),
        is_required=True,
        options=options,
        supplies=("datastore_id",),
    )


class _NewImage(Form):
    def fields(self) -> Iterator[Field]:
        """Ask for the image's name and type, and for a datastore that suits the type."""
        yield name_field()
        yield Field("TYPE", "Type", is_required=True, options=_TYPES)
        yield datastore_field(self.viewer, for_files=self.typed.get("TYPE") in _FILES)

    def call(self) -> ApiCall:
        """Build the call that creates the image in the chosen datastore.

        All other non-empty answers become attributes of the image.
        """
        names = [name for name in self.asked if "DATASTORE" not in name]
        datastore = max(self.number("DATASTORE_ID"), self.number("FILE_DATASTORE"))
        return ApiCall("one.image.allocate", self.template(*names).to_text(), datastore)


class Upload(_NewImage):
    """Creates an image for an upload. The page then sends the file to ``/console/upload/ID``."""

    NAME = "image-upload"
    TITLE = "Upload"

    def fields(self) -> Iterator[Field]:
        """Ask for name, type and datastore, with hidden fields that describe the file."""
        yield from super().fields()
        yield Field(
            "PATH", "The file's name", is_required=True, control="hidden", supplies=("SIZE",)
        )
        yield Field(attributes.UPLOAD, "The file's size", attributes.UPLOAD_BYTES, control="hidden")
        # The page computes it at the submit, so that a refusal need not wait for that.
        yield Field("SHA256", "The file's checksum", _SHA256, "0" * 64, control="hidden")

    def notes(self) -> list[str]:
        """Return a note to keep the tab open, with the upload's idle timeout."""
        minutes = uploads.IDLE_SECONDS // 60
        return [f"Keep this tab open. An upload is given up after {minutes} minutes without data."]


class Download(_NewImage):
    NAME = "image-download"
    TITLE = "Download"

    def fields(self) -> Iterator[Field]:
        """Ask for the URL, the image's name, type and datastore, and an optional checksum."""
        hint = "The datastore's host downloads it, and converts it if needed."
        yield Field("PATH", "URL", _URL, hint=hint, is_required=True, supplies=("SIZE",))
        yield from super().fields()
        yield Field("SHA256", "SHA-256 checksum", _SHA256, hint="Optional.")


class Empty(_NewImage):
    NAME = "image-create"
    TITLE = "Add empty image"

    def fields(self) -> Iterator[Field]:
        """Ask for the name, size, type, datastore, format, file system and persistence."""
        yield name_field()
        yield Field("SIZE", "Size", attributes.SIZE, "10240", is_required=True)
        kinds = [it for it in _TYPES if it.value in {"OS", "DATABLOCK"}]
        yield Field("TYPE", "Type", default="DATABLOCK", is_required=True, options=kinds)
        yield datastore_field(self.viewer)
        yield Field("FORMAT", "Format", attributes.FORMAT, "qcow2", is_required=True)
        systems = [Option(it, it) for it in attributes.FILE_SYSTEM.neutral]
        yield Field("FS", "File system", attributes.FILE_SYSTEM, options=systems)
        yield _persistence("YES")


def _persistence(default: str) -> Field:
    """Build the checkbox that makes an image persistent."""
    hint = "One VM at a time may use it, and what that VM writes stays in the image."
    return Field("PERSISTENT", "Persistent", types.BOOLEAN, default, hint)


class Persistence(Form):
    NAME = "image-persistent"
    TITLE = "Set persistence"

    def fields(self) -> Iterator[Field]:
        """Ask whether the image is persistent, prefilled with its current setting."""
        is_on = self.viewer.document("one.image.info", self.id).findtext("PERSISTENT") == "1"
        yield _persistence(types.BOOLEAN.format(is_on))

    def call(self) -> ApiCall:
        """Build the call that makes the image persistent or non-persistent."""
        return ApiCall("one.image.persistent", self.id, self.flag("PERSISTENT"))


class Restore(Form):
    """Restores a backup as images and a template. ``item`` is an increment, or -1 for the last."""

    NAME = "image-restore"
    TITLE = "Restore as template"
    EDITS = False

    def fields(self) -> Iterator[Field]:
        """Ask for a name, a datastore, and whether to use new network addresses."""
        yield name_field()
        yield datastore_field(self.viewer)
        hint = "Needed while the VM that was backed up still has its own."
        yield Field("NO_IP", "Use new addresses", types.BOOLEAN, "YES", hint)

    def call(self) -> ApiCall:
        """Build the call that restores a backup as new images and a VM template.

        ``self.item`` is the ID of the backup's increment to restore, or -1 for the last.
        """
        options = self.template("NAME", "NO_IP")
        options.set("INCREMENT_ID", str(self.item))
        return ApiCall("one.image.restore", self.id, self.number("DATASTORE_ID"), options.to_text())

    def notes(self) -> list[str]:
        """Return notes on what is created. The dry run cannot read the backup from its host."""
        return [
            "This creates images and a template for a new VM. No existing VM changes.",
            "The template keeps the backup's SSH keys. Create VM shows them, and can omit them.",
        ]
