"""`kubectl onezone` looks at a zone; test_operator_away.py does the same without an operator."""

from pathlib import Path

from tests.e2e import onezones, plugin


def test_looks_at_a_zone(zone: onezones.Zone, tmp_path: Path) -> None:
    """status, explain, report and logs."""
    plugin.check(zone, tmp_path)
