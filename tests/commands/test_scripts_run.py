"""Every command and option runs against a real zone with dummy hosts."""

import pytest

from tests.commands import script
from tests.commands.shell import Shell

pytestmark = [pytest.mark.integration, pytest.mark.spread, pytest.mark.timeout(600)]


@pytest.mark.parametrize("name", script.NAMES)
def test_script(name, tmp_path, monkeypatch, capsys):
    with Shell(tmp_path, monkeypatch, capsys) as shell:
        for line in script.read(name):
            shell.execute(line)
