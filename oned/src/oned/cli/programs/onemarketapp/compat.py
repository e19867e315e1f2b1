"""Validates an app's VM template on the client, for zones whose leader may run release 0.3.

Such a leader applies the rights of the user who exports the app, not those of its author.
"""

from typing import TYPE_CHECKING

from oned.cli.programs.onetemplate.commands import privileged_attributes
from oned.cli.toolkit.resource import CommandError
from oned.model.tables.levels import Level

if TYPE_CHECKING:
    from lxml.etree import _Element

    from oned.cli.toolkit.session import Session
    from oned.template import Template


def check_restricted(session: Session, app: _Element, template: Template) -> None:
    """Raise ``CommandError`` if ``template`` has an attribute that the app's author may not set.

    The check is skipped in a zone that is new enough for the leader to make it.
    """
    if int(session.call("one.zone.level")) >= Level.SAFEGUARDS:
        return
    for wanted in privileged_attributes(session, app):
        name, _, item = wanted.partition("/")
        vectors = template.vectors(name)
        if any(item == "*" or item in vector for vector in vectors) if item else name in template:
            raise CommandError(
                f"This app of {app.findtext('UNAME')} sets the restricted attribute {wanted}."
                " If you trust it, create the template with onetemplate create"
            )
