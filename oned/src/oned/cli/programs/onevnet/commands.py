"""Builds ``onevnet``, and adds ``updatear``, which edits an address range."""

import click

from oned.cli.command import argument
from oned.cli.declare.parameters import template_text
from oned.cli.programs.onevnet import COMPUTED_IN_RANGE, PROGRAM, RANGE_ID
from oned.cli.toolkit import inputs
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, Resource, edited
lazy from oned.cli.toolkit.session import Session
lazy from oned.template import Template

_VNET = Resource("vnet")

onevnet = build(PROGRAM)


@onevnet.command("updatear")
@argument("vnetid")
@inputs.takes(RANGE_ID)
@argument("file", required=False)
@click.option("-a", "--append", is_flag=True, help="Add to what is there instead of replacing it")
@connected
def updatear(
    session: Session, vnetid: str, typed: inputs.Words, file: str | None, *, append: bool
) -> None:
    """Change the attributes of an address range: AR = [ ... ].

    Without a file it is read from a pipe, or $EDITOR is opened.
    """
    oid = session.identify(_VNET, vnetid)
    [range_id] = map(str, inputs.values(session, [RANGE_ID], typed))
    stored = session.document("one.vn.info", oid).find(f"AR_POOL/AR[AR_ID='{range_id}']")
    if stored is None:
        raise CommandError(f"There is no address range {range_id}. See: onevnet show {oid}")
    old = {str(item.tag): item.text or "" for item in stored if item.tag not in COMPUTED_IN_RANGE}
    new = Template.parse(edited(file, lambda: template_text(("AR", old)))).vectors("AR")
    if len(new) != 1 or new[0].get("AR_ID", range_id) != range_id:
        raise CommandError(f"Expected one AR = [ AR_ID = {range_id}, ... ].")
    text = template_text(("AR", {**(old if append else {}), **new[0], "AR_ID": range_id}))
    session.act(_VNET, oid, "AR updated", lambda vnet: session.call("one.vn.update_ar", vnet, text))
