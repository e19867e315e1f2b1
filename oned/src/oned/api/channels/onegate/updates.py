"""Parses a guest's update of its VM, and rejects attributes that guests may not change."""

import re
from collections.abc import Iterable

from oned.api.channels.http_access import Refusal
from oned.base.errors import TemplateError
from oned.config import Config
from oned.resources.vms import attributes
from oned.template import Template

_RESERVED = re.compile(r"SCHED_.*|VROUTER_.*|SERVICE_ID|ROLE_NAME|RANK|ERROR|HOT_RESIZE")
_UNQUOTED = re.compile(r'\s*+(\w++)\s*+=\s*+([^"\[].*|)', re.ASCII)


def parse(data: str) -> Template:
    """Parse a guest's attributes as a template. Raise ``Refusal`` if they are empty or invalid.

    In plain ``NAME=value`` lines, values need no quotes.
    """
    lines = [_UNQUOTED.fullmatch(text) for text in re.split(r"\n|\\n", data) if text.strip()]
    if not lines:
        raise Refusal(400, "The request has no attributes: send NAME=value")
    try:
        if not all(lines):
            return Template.parse(data)
        template = Template()
        for line in filter(None, lines):
            template.add(line[1].upper(), line[2].strip())
    except TemplateError as error:
        raise Refusal(400, str(error)) from None
    return template


def check_names(config: Config, names: Iterable[str], verb: str) -> None:
    """Raise ``Refusal`` if an attribute is restricted, encrypted or interpreted by the zone.

    This applies even if the VM's owner is an administrator. ``verb`` completes the message "cannot
    be ...".
    """
    lists = (config.restricted_attributes, config.encrypted_attributes)
    guarded = {
        path.partition("/")[0] for paths_by_kind in lists for path in paths_by_kind.get("VM", ())
    }
    for name in names:
        if name in guarded or name in attributes.VM.fields or _RESERVED.fullmatch(name):
            raise Refusal(403, f"Attribute ({name}) cannot be {verb}")
