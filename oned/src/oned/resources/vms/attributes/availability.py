"""The attributes that restart a VM after its host has failed or rebooted."""

from oned.resources.settings import ha_settings
from oned.resources.vms.attributes.topic import Topic
from oned.template import types
from oned.template.schema import lenient


class _Autostart(types.Type[str]):
    def parse(self, text: str) -> str:
        """Return "YES", "NO" or "ALWAYS" for a value of AUTOSTART, or raise ``BadValue``."""
        if types.bare(text).upper() == "ALWAYS":
            return "ALWAYS"
        try:
            return types.BOOLEAN.format(types.BOOLEAN.parse(text))
        except types.BadValue:
            raise types.BadValue("YES, NO or ALWAYS") from None


AUTOSTART = _Autostart()

TOPIC = Topic(others=lenient({**ha_settings.POLICY, "AUTOSTART": AUTOSTART}))
