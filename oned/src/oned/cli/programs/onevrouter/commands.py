"""Builds ``onevrouter``, and adds ``instantiate``, which creates a router's VMs."""

from oned.cli.command import argument
from oned.cli.declare import vm_options
from oned.cli.declare.parameters import Option, TemplateFile
from oned.cli.programs.onetemplate.commands import extra_attributes
from oned.cli.programs.onevrouter import PROGRAM
from oned.cli.toolkit import inputs
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import Resource
from oned.cli.toolkit.wait_options import waitable
lazy from oned.cli.toolkit.session import Session

_ROUTER = Resource("vrouter")
_OPTIONS = (
    Option("", "--name", "name", "Name of the VMs; %i counts them (default: vr-ROUTER-%i)"),
    vm_options.HOLD,
)

onevrouter = build(PROGRAM)


@onevrouter.command("instantiate")
@argument("vrouterid")
@argument("templateid")
@inputs.multiple
@inputs.takes(*_OPTIONS, TemplateFile(vm_options.OPTIONS))
@connected
@waitable
def instantiate(
    session: Session, vrouterid: str, templateid: str, multiple: int, typed: inputs.Words
) -> None:
    """Create VMs of a virtual router, from a template with VROUTER = YES.

    Attributes from a file, a pipe or the options replace those of the template.
    """
    name, hold = inputs.values(session, _OPTIONS, typed)
    router = session.identify(_ROUTER, vrouterid)
    source = session.identify(Resource("template"), templateid)
    extra = extra_attributes(session, source, typed)

    def create(oid: int) -> None:
        """Create all requested VMs for the router ``oid``."""
        session.call("one.vrouter.instantiate", oid, multiple, source, name, hold, extra)

    session.act(_ROUTER, router, "instantiated", create)
