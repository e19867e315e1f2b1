"""The package's nightly backups are those of docs/development/contracts.md."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]


def test_the_packaged_backups_follow_the_contract():
    page = (ROOT / "docs/development/contracts.md").read_text()
    backups = {name: int(value) for name, value in re.findall(r"`(hour|kept) = (\d+)`", page)}
    units = ROOT / "packaging/systemd"
    timer = (units / "opennebula-backup.timer").read_text()
    assert re.findall(r"^OnCalendar=(.*)", timer, re.MULTILINE) == [f"{backups['hour']:02}:00"]
    service = (units / "opennebula-backup.service").read_text()
    assert re.findall(r"ONE_BACKUPS_KEPT=(\d+)", service) == [str(backups["kept"])]
    assert (
        f"${{ONE_BACKUPS_KEPT:-{backups['kept']}}}"
        in (ROOT / "packaging/nightly-backup").read_text()
    )
