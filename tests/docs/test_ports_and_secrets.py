"""The page on security lists every port and every Secret that the project names."""

from pathlib import Path

from oned.base import constants
from onezone_operator import naming

PAGE = (Path(__file__).parents[2] / "docs/explanation/security.md").read_text()


def section(title: str) -> str:
    return PAGE.partition(f"\n## {title}\n")[2].partition("\n## ")[0]


def test_every_port_is_listed():
    ports = {
        value
        for module in (constants, naming)
        for name, value in vars(module).items()
        if name.endswith("_PORT") and isinstance(value, int)
    }
    assert len(ports) > 5
    assert {port for port in ports if str(port) not in section("Ports")} == set()


def test_every_secret_of_a_zone_is_listed():
    makers = [
        it for name, it in vars(naming).items() if name.endswith(("secret_name", "keys_name"))
    ]
    assert len(makers) > 5
    assert [name for it in makers if f"`{(name := it('<zone>'))}`" not in section("Keys")] == []
