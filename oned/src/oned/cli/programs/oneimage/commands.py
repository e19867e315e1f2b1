"""Builds ``oneimage``, and adds ``create`` and ``restore``."""

from oned.cli.command import argument
from oned.cli.declare.parameters import Choice, Flag, Option, integer, template_text
from oned.cli.programs.oneimage import DATASTORE, PROGRAM, TEMPLATE
from oned.cli.terminal import echo
from oned.cli.toolkit import inputs
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import Resource
lazy from oned.cli.programs.oneimage import upload
lazy from oned.cli.toolkit.session import Session

_DRY = Flag("", "--dry", "Print the template and change nothing")
_ALWAYS = Flag("", "--upload", "Fail unless PATH is a file on this machine", "always")
_NEVER = Flag("", "--no-upload", "PATH is on the storage host, even if it exists here", "never")
_PARAMETERS = (
    TEMPLATE,
    DATASTORE,
    Flag("", "--no_check_capacity", "Skip the check for free space (administrators)"),
    Choice((_ALWAYS, _NEVER), default=""),
)

_RESTORE_OPTIONS: dict[str, Option | Flag] = {
    "NAME": Option("", "--name", "name", "Of the new template; its images begin with it"),
    "NO_IP": Flag("", "--no_ip", "Do not keep the addresses of the NICs", "YES", ""),
    "NO_NIC": Flag("", "--no_nic", "Do not keep the NICs", "YES", ""),
    "INCREMENT_ID": Option("", "--increment", "id", "Not the last, but this one", convert=integer),
    "DISK_ID": Option("", "--disk-id", "id", "Only this disk, and no template", convert=integer),
}

oneimage = build(PROGRAM)


@oneimage.command("create")
@inputs.takes(*_PARAMETERS, _DRY)
@connected
def create(session: Session, typed: inputs.Words) -> None:
    """Create an image from a file, a pipe or the options.

    If PATH is a file on this machine, it is uploaded, and the command waits until the image is
    ready. Run the same command again to continue an interrupted upload.
    """
    if _DRY.name in typed:
        echo(inputs.template(session, TEMPLATE, typed))
        return
    text, datastore, unchecked, mode = inputs.values(session, _PARAMETERS, typed)
    is_required = mode == _ALWAYS.value
    if mode != _NEVER.value and (template := upload.choose(session, str(text), is_required)):
        oid = upload.create(session, template, int(datastore), unchecked=bool(unchecked))
    else:
        oid = session.call("one.image.allocate", text, datastore, unchecked)
    echo(f"ID: {oid}")


@oneimage.command("restore")
@argument("imageid")
@inputs.takes(DATASTORE, *_RESTORE_OPTIONS.values())
@connected
def restore(session: Session, imageid: str, typed: inputs.Words) -> None:
    """Restore a backup as a new VM template, with new images in an image datastore."""
    datastore, *values = inputs.values(session, (DATASTORE, *_RESTORE_OPTIONS.values()), typed)
    pairs = zip(_RESTORE_OPTIONS, map(str, values), strict=True)
    options = template_text(*(pair for pair in pairs if pair[1]))
    oid = session.identify(Resource("image"), imageid)
    template, *images = session.call("one.image.restore", oid, datastore, options).split()
    if template != "-1":
        echo(f"VM Template: {template}")
    echo(f"Images: {' '.join(images)}")
