"""Builds ``onevntemplate``, and adds ``instantiate``, which creates networks from a template."""

from oned.cli.command import argument
from oned.cli.declare.address_ranges import RANGE, compose
from oned.cli.declare.parameters import Given, Option, TemplateFile, template_text
from oned.cli.programs.onevntemplate import PROGRAM
from oned.cli.terminal import echo
from oned.cli.toolkit import inputs
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, Resource
lazy from oned.cli.toolkit.session import Session
lazy from oned.template.types import IP

_TEMPLATE = Resource("vntemplate")
_NAME = Option("", "--name", "name", "Name of the network; %i in it counts those of --multiple")
_GATEWAY = Option(
    "",
    "--gateway",
    "network|none|ip",
    "Create a gateway to this public network, or with none one that serves only DHCP and DNS."
    " An IP address names an existing router instead",
)


def _compose(given: Given) -> str:
    """Return the template text for the options: an address range, and GATEWAY_TO."""
    word = given.get(_GATEWAY.name, "")
    if not word or IP.read(word, None) is not None:
        return compose(given)
    others = {name: it for name, it in given.items() if name != _GATEWAY.name}
    return f"{compose(others)}\n{template_text(('GATEWAY_TO', word))}"


_EXTRA = TemplateFile(
    tuple(
        # Here -m stands for --multiple.
        _GATEWAY if it.name == _GATEWAY.name else it._replace(short=it.short.removeprefix("-m"))
        for it in RANGE.parts
    ),
    _compose,
)

onevntemplate = build(PROGRAM)


@onevntemplate.command("instantiate")
@argument("templateid")
@inputs.multiple
@inputs.takes(_NAME, _EXTRA)
@connected
def instantiate(session: Session, templateid: str, multiple: int, typed: inputs.Words) -> None:
    """Create virtual networks from a template.

    Attributes from a file or a pipe replace those of the template. Address ranges are added. A
    network with a gateway and no range gets 10.0.0.0/24.
    """
    [name] = map(str, inputs.values(session, [_NAME], typed))
    if multiple > 1 and name and "%i" not in name:
        raise CommandError("Several networks need different names, such as --name lan-%i.")
    oid = session.identify(_TEMPLATE, templateid)
    extra = inputs.template(session, _EXTRA, typed, required=False)
    names = (name.replace("%i", str(index)) for index in range(multiple))

    def create(template: int) -> None:
        """Create the next network from the template, and print its ID."""
        echo(f"VN ID: {session.call('one.vntemplate.instantiate', template, next(names), extra)}")

    for _ in range(multiple):
        session.act(_TEMPLATE, oid, "instantiated", create)
