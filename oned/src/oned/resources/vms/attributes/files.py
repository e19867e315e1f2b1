"""Kernels, initrds and context files."""

from oned.resources.vms.attributes.topic import Topic
from oned.template.types import TEXT, Pattern, is_off


class _OptionalPath(Pattern):
    def parse(self, text: str) -> str:
        """Return ``text`` if it is an absolute path or means "off", such as NO.

        Raises ``BadValue`` for anything else.
        """
        return text if is_off(text) else super().parse(text)


_PATH = _OptionalPath(r"/[\w./+~-]{1,255}", "an absolute path")

TOPIC = Topic(
    sections={"OS": {"KERNEL": _PATH, "INITRD": _PATH, "KERNEL_DS": TEXT, "INITRD_DS": TEXT}},
    devices={"CONTEXT": {"FILES": TEXT, "FILES_DS": TEXT}},
)
