"""Builds ``onemarketapp``, and adds the commands that are several API calls."""

import click

from oned.cli.command import argument
from oned.cli.declare.parameters import Choice, Flag, Option
from oned.cli.programs.oneimage import DATASTORE
from oned.cli.programs.onemarketapp import PROGRAM
from oned.cli.terminal import echo
from oned.cli.toolkit import inputs
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import Resource
lazy from oned.cli.programs.onemarketapp import downloading, publishing
lazy from oned.cli.programs.onemarketapp.exporting import Export
lazy from oned.cli.programs.onevm import saving
lazy from oned.cli.toolkit.session import Session

_APP = Resource("marketapp")
_EXPORT = (
    DATASTORE._replace(description="The datastore of its images"),
    Option("", "--file-datastore", "id|name", "Of kernels and files", of="datastore", default=-1),
    Option("", "--vmname", "name", "Name of the VM template"),
    Option("", "--template", "id|name", "A VM template to copy for it", of="template", default=-1),
    Flag("", "--no", "Create only the image of an image app"),
)
_IMPORT = (
    Option("", "--market", "id|name", "Needed if there are several", of="market", default=-1),
    Option("", "--vmname", "name", "Name of the app"),
    Choice(
        (
            Flag("", "--yes", "Publish its images too (default)", value=True),
            Flag("", "--no", "Its disks keep naming this zone's images", value=False),
        ),
        default=True,
    ),
)
_VERB = argument("verb", metavar="import", type=click.Choice(["import"]), expose_value=False)

onemarketapp = build(PROGRAM)


@onemarketapp.command("export")
@argument("appid")
@argument("name")
@inputs.takes(*_EXPORT)
@connected
def export(session: Session, appid: str, name: str, typed: inputs.Words) -> None:
    """Create images and a VM template from an app.

    The images are LOCKED until they are downloaded. A new VM waits for them.
    """
    datastore, files, vm_name, base, only_image = inputs.values(session, _EXPORT, typed)
    app = session.document("one.marketapp.info", session.identify(_APP, appid))
    work = Export(session, int(datastore), int(files))
    work.run(app, name, str(vm_name) or name, int(base), only_image=bool(only_image))
    for noun, title in (("image", "IMAGE"), ("template", "VMTEMPLATE")):
        if oids := work.created.of(noun):
            echo("\n".join([title, *(f"    ID: {oid}" for oid in oids)]))


@onemarketapp.command("download")
@argument("appid")
@argument("path")
@connected
def download(session: Session, appid: str, path: str) -> None:
    """Save the file of an image app on this machine, and verify its checksum."""
    downloading.download(session, session.identify(_APP, appid), path)


@onemarketapp.command("vm-template")
@_VERB
@argument("templateid")
@inputs.takes(*_IMPORT)
@connected
def import_template(session: Session, templateid: str, typed: inputs.Words) -> None:
    """Publish a VM template and its images. The last ID is that of the template's app."""
    market, name, with_images = inputs.values(session, _IMPORT, typed)
    oid = session.identify(Resource("template"), templateid)
    market_id = publishing.choose_market(session, int(market))
    publishing.publish(session, oid, market_id, str(name), with_images=bool(with_images))


@onemarketapp.command("vm")
@_VERB
@argument("vmid")
@inputs.takes(*_IMPORT)
@connected
def import_vm(session: Session, vmid: str, typed: inputs.Words) -> None:
    """Save a VM that is powered off as a template, and publish that with its images."""
    market, name, with_images = inputs.values(session, _IMPORT, typed)
    market_id = publishing.choose_market(session, int(market))
    vm_id = session.identify(Resource("vm"), vmid)
    saved = f"{session.document('one.vm.info', vm_id).findtext('NAME')}-saved"
    oid = saving.save(session, vm_id, saved, persistent=False)
    try:
        publishing.publish(session, oid, market_id, str(name), with_images=bool(with_images))
    finally:
        echo(f"\nTo delete saved template use: `onetemplate delete {oid} --recursive`")
