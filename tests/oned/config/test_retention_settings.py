"""A mistake in a setting that decides what is kept fails ``oned check``, and deletes nothing."""

import os
from operator import attrgetter

import pytest
from click.testing import CliRunner

from oned.base.errors import ConfigError
from oned.cli.server.main import oned
from oned.config import default_text, parse_config, retention
from oned.template.types import INT_MAX


@pytest.mark.parametrize(
    ("text", "field", "value"),
    [
        ("AUDIT=[SIZE_MB=2G]", "audit.size_mb", 2048),
        ('AUDIT=[DAYS="7 Years"]', "audit.days", 2555),
        ("AUDIT=[DAYS=30]\nAUDIT=[DAYS=30]", "audit.days", 30),
        ("RETENTION=[HISTORY_DAYS=2w]", "retention.history_days", 14),
        ("VM_MONITORING_EXPIRATION_TIME=1.5h", "usage.vm_seconds", 5400),
        ("ARCHIVE=[LOCATION=/a, RETENTION=30d]", "archive.retention_seconds", 30 * 86400),
        ("RAFT=[COLOUR=red]\nRAFT_NOTE=a\nMINE=[DAYS=1]", "raft.log_retention", 250_000),
        pytest.param(default_text(), "audit.days", 365, id="packaged"),
    ],
)
def test_a_clear_value_applies(text, field, value):
    config = parse_config(text)
    assert (attrgetter(field)(config), config.hazards) == (value, ())


@pytest.mark.parametrize(
    ("text", "field", "value"),
    [
        ("AUDIT=[SIZE_MB=8192]", "audit.size_mb", 4096),
        ("AUDIT=[SIZE_GB=2]", "audit.size_mb", 4096),
        ("AUDIT=[DAYS=18m]", "audit.days", 0),
        ("AUDIT=[DAYS=36h]", "audit.days", 0),
        ("AUDIT=[YEARS=7]", "audit.days", 0),
        ("AUDIT=[DAYS=30, DAYS=900]", "audit.days", 0),
        ("AUDIT=[ENABLED=YES]\nAUDIT=[DAYS=900]", "audit.days", 900),
        ("AUDIT=[DAYS=900]\nAUDIT=[DAYS=30]", "audit.days", 900),
        ("AUDIT=[DAYS=30]\nAUDIT=[DAYS=0]", "audit.days", 0),
        ("AUDIT=[ENABLED=NO]\nAUDIT=[ENABLED=YES]", "audit.enabled", True),
        ("AUDIT=900", "audit.days", 0),
        ("AUDTI=[DAYS=900]", "audit.days", 900),
        ("AUDITING=[DAYS=900]", "audit.days", 900),
        ("LOG_AUDIT=[SIZE_MB=1G]", "audit.size_mb", 1024),
        ("AUDIT_DAYS=900", "audit.days", 900),
        ("AUDIT_RETENTION=900", "audit.days", 0),
        ("AUDIT_LOG_DAYS=900", "audit.days", 0),
        ("MONITORING_EXPIRATION_TIME=604800", "usage.host_seconds", INT_MAX),
        ("SIZE_MB=1G", "audit.size_mb", 1024),
        ("HOOK_LOG=[LOG_RETENTION=500]", "hook_log.retention", 500),
        ("HOOK_LOG_CONF=[LOG_RETENTION=5000]", "hook_log.retention", 1000),
        ("RETENTION=[DONE_VM_DAY=30]", "retention.done_vm_days", 0),
        ("VM_MONITORING_EXPIRATION=604800", "usage.vm_seconds", INT_MAX),
        ("VM_MONITORING_EXPIRATION_TIME=[A=1]", "usage.vm_seconds", INT_MAX),
        ("ARCHIVE=[LOCATION=/a, RETENTION_DAYS=30]", "archive.retention_seconds", INT_MAX),
        ("RAFT=[LOG_RETENTON=900000]", "raft.log_retention", 900_000),
    ],
)
def test_a_mistake_keeps_the_most(text, field, value):
    config = parse_config(text)
    assert attrgetter(field)(config) == value
    assert any("keeps the most" in hazard for hazard in config.hazards)


@pytest.mark.parametrize("setting", list(retention.settings()), ids=attrgetter("label"))
@pytest.mark.parametrize("value", ["-1", "always", "9" * 12, '""'])
def test_no_bad_value_gives_a_smaller_default(setting, value):
    text = f"{setting.declaration.name}={value}"
    if setting.section:
        text = f"{setting.section}=[{text}]".replace("ARCHIVE=[", "ARCHIVE=[LOCATION=/a, ")
    if setting.declaration.lenient:
        config = parse_config(text)
        assert getattr(getattr(config, setting.holder), setting.item.name) == setting.safest
        assert len(config.hazards) == 1
    else:
        with pytest.raises(ConfigError, match=setting.label):
            parse_config(text)


@pytest.mark.parametrize(
    ("setting", "variable", "passes"),
    [
        ("AUDIT=[SIZE_MB=1G]", "ONE_BACKUPS_KEPT=30", True),
        ("AUDIT=[SIZE_MB=1T]", "", False),
        ("", "ONE_BACKUPS_KEPT=30d", False),
        ("", "ONE_BACKUP_KEEP=30", False),
    ],
)
def test_oned_check(tmp_path, monkeypatch, setting, variable, passes):
    monkeypatch.setattr(os, "environ", dict(os.environ))
    (tmp_path / "oned.conf").write_text(setting)
    (tmp_path / "oned.env").write_text(variable)
    result = CliRunner().invoke(oned, ["check", "--config-only", "-c", str(tmp_path / "oned.conf")])
    assert (result.exit_code == 0) == passes, result.output
