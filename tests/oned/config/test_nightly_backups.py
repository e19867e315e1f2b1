"""The package's nightly backups run at the time and in the number that the manual promises."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]


def test_the_packaged_backups_run_at_two_and_keep_seven():
    backups = {"hour": 2, "kept": 7}
    units = ROOT / "packaging/systemd"
    timer = (units / "opennebula-backup.timer").read_text()
    assert re.findall(r"^OnCalendar=(.*)", timer, re.MULTILINE) == [f"{backups['hour']:02}:00"]
    service = (units / "opennebula-backup.service").read_text()
    assert re.findall(r"ONE_BACKUPS_KEPT=(\d+)", service) == [str(backups["kept"])]
    assert (
        f"${{ONE_BACKUPS_KEPT:-{backups['kept']}}}"
        in (ROOT / "packaging/nightly-backup").read_text()
    )
