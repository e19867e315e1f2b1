"""Builds ``onetemplate``, and adds ``instantiate``, which creates VMs."""

import functools

lazy from lxml.etree import _Element

from oned.cli.command import argument
from oned.cli.declare import vm_options
from oned.cli.declare.parameters import Flag, Option, TemplateFile, integer
from oned.cli.programs.onetemplate import PROGRAM
from oned.cli.terminal import echo
from oned.cli.toolkit import inputs
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, Resource
from oned.cli.toolkit.wait_options import waitable
lazy from oned.cli.programs.onetemplate.user_inputs import answer
lazy from oned.cli.toolkit.placement import print_placement
lazy from oned.cli.toolkit.session import Session
lazy from oned.template import Template

_TEMPLATE = Resource("template")
_INDEX = "%i"
_ONEADMIN = "0"
_FIRST = Option("", "--prefix", "n", "First number for %i, such as 007", default=0, convert=integer)
_OPTIONS = (
    Option("", "--name", "name", "Name of the VM; %i in it counts the VMs of --multiple"),
    _FIRST,
    vm_options.HOLD,
    Flag("", "--persistent", "Give the VM its own copy of the template and its images"),
    Flag("", "--dry-run", "Create nothing; show where the VM would go, or what stops it"),
)

onetemplate = build(PROGRAM)


@onetemplate.command("instantiate")
@argument("templateid")
@inputs.multiple
@inputs.takes(*_OPTIONS, TemplateFile(vm_options.OPTIONS))
@connected
@waitable
def instantiate(session: Session, templateid: str, multiple: int, typed: inputs.Words) -> None:
    """Create virtual machines from a template.

    Attributes from a file, a pipe or the options replace those of the template.
    """
    name, first, hold, persistent, dry_run = inputs.values(session, _OPTIONS, typed)
    if dry_run and multiple > 1:
        raise CommandError("--dry-run checks a single VM. Leave out --multiple.")
    if persistent and multiple > 1 and _INDEX not in str(name):
        if not name:
            raise CommandError("Several persistent VMs need a --name, such as web-%i.")
        name = f"{name}-{_INDEX}"
    oid = session.identify(_TEMPLATE, templateid)
    extra = extra_attributes(session, oid, typed)
    digits = len(typed.get(_FIRST.name, ""))
    indexes = (str(int(first) + at).zfill(digits) for at in range(multiple))
    if dry_run:
        vm_name = str(name).replace(_INDEX, next(indexes))
        placement = session.document("one.template.dryrun", oid, vm_name, extra, persistent)
        if not print_placement(placement):
            raise CommandError("No host fits, so the VM would stay pending.")
        return

    def create(template: int) -> None:
        """Create the next VM from the template, and print its ID."""
        vm_name = str(name).replace(_INDEX, next(indexes))
        vm = session.call("one.template.instantiate", template, vm_name, hold, extra, persistent)
        echo(f"VM ID: {vm}")

    for _ in range(multiple):
        session.act(_TEMPLATE, oid, "instantiated", create)


def extra_attributes(session: Session, oid: int, typed: inputs.Words) -> str:
    """Return the template text that overrides the VM template ``oid`` for a new VM.

    It comes from a file, a pipe or the options. On a terminal, the user is prompted for the
    USER_INPUTS that are still unset.

    Raises:
        CommandError: an input is missing, or would set an attribute that the template's owner may
            not set.
    """
    source = session.document("one.template.info", oid)

    def vector(name: str) -> dict[str, str]:
        """Return the items of one of the template's vector attributes, such as CONTEXT."""
        return {str(item.tag): item.text or "" for item in source.iterfind(f"TEMPLATE/{name}/*")}

    # A vector is replaced as a whole, so --ssh alone would drop the rest of the context.
    compose = functools.partial(vm_options.compose, context=vector("CONTEXT"))
    declared = TemplateFile(vm_options.OPTIONS, compose)
    extra = Template.parse(inputs.template(session, declared, typed, required=False))
    open_inputs = {name: spec for name, spec in vector("USER_INPUTS").items() if name not in extra}
    privileged = privileged_attributes(session, source) if open_inputs else []
    for name, definition in open_inputs.items():
        if value := answer(name, definition):
            if name in privileged:
                raise CommandError(
                    f"A user input of this template of {source.findtext('UNAME')} would set {name}"
                    f" with your rights. If you want that, add: --user-inputs {name}=VALUE"
                )
            extra.add(name, value)
    return extra.to_text()


def privileged_attributes(session: Session, owned: _Element) -> list[str]:
    """Return the VM attributes that the owner of a template or app may not set.

    They must not be set through another user's call either. The list is empty if ``owned`` belongs
    to the oneadmin user or group.
    """
    if _ONEADMIN in {owned.findtext("UID"), owned.findtext("GID")}:
        return []
    restricted = session.document("one.system.config").iterfind("VM_RESTRICTED_ATTR")
    return ["AS_UID", "AS_GID", *((setting.text or "").upper() for setting in restricted)]
