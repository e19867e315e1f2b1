"""The production profile is the one of docs/development/contracts.md."""

import re
from pathlib import Path

from oned.config import profile

ROOT = Path(__file__).parents[3]


def contract() -> dict[str, dict[str, int]]:
    """Return the values of each protection in the contract's table."""
    page = (ROOT / "docs/development/contracts.md").read_text()
    section = page.split("## The production profile")[1].split("\n## ")[0]
    return {
        name: {item: int(value) for item, value in re.findall(r"`(\w+) = (\d+)`", values)}
        for name, values in re.findall(r"^\| `(\w+)` \|([^|]*)\|", section, re.MULTILINE)
    }


def test_the_profile_is_the_contracts():
    assert contract() == {
        **{protection.value: {} for protection in profile.Protection},
        "backups": {"hour": profile.BACKUP_HOUR, "kept": profile.BACKUPS_KEPT},
        "retention": profile.RETENTION,
    }


def test_the_packaged_backups_follow_the_contract():
    backups = contract()["backups"]
    units = ROOT / "packaging/systemd"
    timer = (units / "opennebula-backup.timer").read_text()
    assert re.findall(r"^OnCalendar=(.*)", timer, re.MULTILINE) == [f"{backups['hour']:02}:00"]
    service = (units / "opennebula-backup.service").read_text()
    assert re.findall(r"ONE_BACKUPS_KEPT=(\d+)", service) == [str(backups["kept"])]
    assert (
        f"${{ONE_BACKUPS_KEPT:-{backups['kept']}}}"
        in (ROOT / "packaging/nightly-backup").read_text()
    )
