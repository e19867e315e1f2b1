"""Runs a test on Debian 11 too, whose libvirt, QEMU and nftables are the oldest supported."""

import pytest

also_on_old_hosts = pytest.mark.parametrize(
    "debian", [pytest.param(None, id="usual"), pytest.param((11,), id="debian11")], indirect=True
)
"""Adds a run on Debian 11. The part ``old-hosts`` has to select it by the ID ``debian11``."""
