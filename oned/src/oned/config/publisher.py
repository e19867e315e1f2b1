"""Reads HM_MAD/ARGUMENTS, the command line by which OpenNebula configures its event port."""

import getopt
from dataclasses import dataclass
from typing import NamedTuple

from oned.config import kinds
from oned.template.types import Integer

_LONG = ("publisher-port=", "bind=", "hwm=", "logger-port=", "threads=")
_EXPECTED = 'options such as "-p 2101 -b 127.0.0.1 --hwm 1000"'


class Options(NamedTuple):
    """Port 0 turns events off. ``high_water_mark`` messages may wait for a slow subscriber."""

    address: str = "127.0.0.1"
    port: int = 2101
    high_water_mark: int = 1000


@dataclass(frozen=True, slots=True)
class Arguments:
    """The kind of this setting. ``-l`` and ``-t`` are accepted, and have no effect."""

    def parse(self, text: str) -> Options:
        """Parse options such as ``-p 2101 -b 127.0.0.1 --hwm 1000``, or raise ValueError."""
        options = Options()
        try:
            flags, rest = getopt.getopt(text.split(), "p:b:h:l:t:", _LONG)
            for name, value in flags:
                if name in {"-p", "--publisher-port"}:
                    options = options._replace(port=Integer(0, 65535).parse(value))
                elif name in {"-b", "--bind"}:
                    address = "0.0.0.0" if value == "*" else kinds.Host().parse(value)  # noqa: S104
                    options = options._replace(address=address)
                elif name in {"-h", "--hwm"}:
                    options = options._replace(high_water_mark=Integer(1).parse(value))
        except getopt.GetoptError, ValueError:
            raise ValueError(_EXPECTED) from None
        if rest:
            raise ValueError(_EXPECTED)
        return options

    def format(self, value: Options) -> str:
        """Return the command line that ``parse`` reads as ``value``."""
        return f"-p {value.port} -b {value.address} --hwm {value.high_water_mark}"
