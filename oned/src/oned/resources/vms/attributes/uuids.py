"""The UUID that a guest sees. ``oned.resources.vms.machine.uuids`` keeps it unique."""

import re

from oned.resources.settings.vm_settings.fields import OrOff
from oned.resources.vms.attributes.topic import Topic
from oned.template.types import BadValue, Type, bare


class _Uuid(Type[str]):
    def parse(self, text: str) -> str:
        """Return the UUID in lower case with the usual hyphens, or raise ``BadValue``."""
        if not re.fullmatch(r"(?:-?[0-9a-fA-F]{2}){16}", bare(text)):
            raise BadValue("32 hexadecimal digits, such as 4dea22b3-1d52-48f3-9516-782e98ab3fa0")
        digits = bare(text).replace("-", "").lower()
        return "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]))


TOPIC = Topic(sections={"OS": {"UUID": OrOff(_Uuid())}})
