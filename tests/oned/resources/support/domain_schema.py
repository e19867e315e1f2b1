"""libvirt's schema of domains."""

from functools import cache
from pathlib import Path

from lxml import etree

from lab.goprograms import NotBuilt

SCHEMA = Path("/usr/share/libvirt/schemas/domain.rng")


@cache
def schema() -> etree.RelaxNG:
    if not SCHEMA.exists():
        raise NotBuilt("libvirt's schema is missing: python -m lab.hostlab prepare")
    return etree.RelaxNG(file=str(SCHEMA))
