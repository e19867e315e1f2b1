"""A slip in oned.conf is read as meant or leaves the default in force, and is always reported."""

from operator import attrgetter
from pathlib import Path

import pytest

from oned.cli.command import exit_code
from oned.cli.server.main import oned
from oned.config import Config, default_text, for_member, load_config, parse_config

DEFAULTS = Config()
ADMIN = DEFAULTS.vm_operations.admin


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("“EMULATOR”", ("EMULATOR",)),
        ("'emulator'", ("EMULATOR",)),
        ('"NIC/MAC "', ("NIC/MAC",)),
        ('"NIC / *"', ("NIC/*",)),
        ('"CPU_COST, MEMORY_COST"', ("CPU_COST", "MEMORY_COST")),
        ("EMULATOR;", ("EMULATOR",)),
    ],
)
def test_quotes_and_separators_in_a_list_are_read_as_meant(value, expected):
    config = parse_config(f"\nVM_RESTRICTED_ATTR = {value}")
    assert config.restricted_attributes["VM"] == expected
    (slip,) = config.slips
    assert slip.startswith("oned.conf:2: VM_RESTRICTED_ATTR = ")


@pytest.mark.parametrize(
    "line",
    [
        *(
            f'VM_RESTRICTED_ATTR = "{value}"'
            for value in ("NIC.MAC", "NIC_MAC", "A/B/C", "*", "NIC/", "EMULATR", " ", ",")
        ),
        "VM_RESTRICTED_ATTRS = EMULATOR",
        "VMS_RESTRICTED_ATTR = EMULATOR",
    ],
)
def test_unreadable_entry_keeps_the_default_list(line):
    config = parse_config(f"VM_RESTRICTED_ATTR = OWN\n{line}")
    assert set(config.restricted_attributes["VM"]) >= {"OWN", *DEFAULTS.restricted_attributes["VM"]}
    (slip,) = config.slips
    assert slip.startswith(f"oned.conf:2: {line.split()[0]}")


@pytest.mark.parametrize("value", ["'CONTEXT/PASSWORD'", "CONTEXT/*", "CONTEXT", "CONTEXT/PASWORD"])
def test_password_stays_encrypted(value):
    config = parse_config(f"VM_ENCRYPTED_ATTR = {value}")
    assert "CONTEXT/PASSWORD" in config.encrypted_attributes["VM"]
    assert len(config.slips) == 1


@pytest.mark.parametrize(
    ("text", "setting", "expected", "said"),
    [
        ('VM_ADMIN_OPERATIONS = "delete; retry"', "vm_operations.admin", "delete, retry", "commas"),
        ("VM_ADMIN_OPERATIONS = all", "vm_operations.admin", ADMIN, "all is not one of"),
        ("VM_ADMIN_OPERATIONS = rebot", "vm_operations.admin", f"{ADMIN}, reboot", "rebot"),
        ('VM_USE_OPERATIONS = "rebot, hold"', "vm_operations.use", "hold", "rebot"),
        ("PORT = “3000”", "port", 3000, "typographic"),
        ("RAFT_LEADER_HOOK = [COMMAND='vip']", "leader_hook.command", "vip", "quotes"),
        ('DB = [SERVER="db "]', "database.server", "db", "spaces"),
        ("DB = [USER='']", "database.user", "''", "quotes"),
        ("DB = [PASSWD='hush']", "database.password", "'hush'", "part of the value"),
        ("DB = [PASSWD=hush#1\n]", "database.password", "hush", "cut off"),
        ("DB = [PASSWORD=hush]", "database.password", "oneadmin", "mean PASSWD?"),
        ("DB = [HOST=db]", "database.server", "localhost", "one of BACKEND"),
        ("DB = [PORT=1, PORT=2]", "database.port", 1, "two different values"),
        ('DATASTORE_LOCATION = "/a "', "datastore_location", Path("/a "), "spaces"),
        ("PORT = 1\nPORT = 2", "port", 1, "the first counts"),
        ("VNC_PORTS = [RESERVED=9:1]", "vnc_ports.reserved", (), "the default applies"),
        ("DEFAULT_CPU_MODEL = [MODEL=a]", "default_cpu_model", "Nehalem", "a plain value"),
        ("VLAN_IDS = 100", "vlan_ids.start", 2, "[ NAME = VALUE"),
        ("CONTEXT_ALLOW_ETH_UPDATES = maybe", "context_allow_eth_updates", False, "default"),
        ("DEFAULT_VDC_VNET_ACL = READ", "group_rights.network", "USE", "the default applies"),
        ("ONEGATE_ENDPOINT = gate:5030", "onegate.endpoint", "gate:5030", "should be a URL"),
        ("PROT = 1", "port", 2633, "mean PORT?"),
        ("MAX_CONNECTIONS = 1", "xmlrpc.max_conn", 1024, "mean MAX_CONN?"),
        ("DEBUG_LEVEL = 5", "log.debug_level", 2, "LOG = [ DEBUG_LEVEL"),
    ],
)
def test_slip_is_reported_and_the_server_can_start(text, setting, expected, said):
    config = parse_config(text)
    assert attrgetter(setting)(config) == expected
    (slip,) = config.slips
    assert said in slip
    assert "hush" not in slip


@pytest.mark.parametrize(
    ("text", "setting", "expected"),
    [
        ("VM_SUBMIT_ON_HOLD = true", "vm_submit_on_hold", True),
        ('DATASTORE_CAPACITY_CHECK = "off "', "images.capacity_check", False),
        ("DEFAULT_IMAGE_PERSISTENT = 1", "images.persistent_clone", "YES"),
        ('VNC_PORTS = [RESERVED="1, 5:7"]', "vnc_ports.reserved", (range(1, 2), range(5, 8))),
        ("LIVE_RESCHEDS = NO", "migration.live_rescheds", 0),
        ("MESSAGE_SIZE = 512K", "xmlrpc.message_size", 512 * 1024),
        ("BULK_WRITE_RATE = 1M", "xmlrpc.bulk_write_rate", 1024),
        ('DOCUMENT_QUOTA = [SIZE="1.5 GB"]', "document_quota.size_mb", 1536),
        ("DOCUMENT_QUOTA = [SIZE=-1]", "document_quota.size_mb", -1),
        ("DEFAULT_UMASK = 0027", "default_umask", 0o027),
        ('DEFAULT_VDC_CLUSTER_NET_ACL = "use + manage"', "group_rights.networks", "USE+MANAGE"),
        ('LISTEN_ADDRESS = "[::]"', "listen_address", "::"),
        ("DB = [PASSWD=\"'a' \"]", "database.password", "'a' "),
        ('VM_ADMIN_OPERATIONS = "migrate,\n backup"', "vm_operations.admin", "migrate,\n backup"),
    ],
)
def test_other_spellings_are_no_slips(text, setting, expected):
    config = parse_config(text)
    assert attrgetter(setting)(config) == expected
    assert config.warnings == ()


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("GRPC_LISTEN_ADDRESS = 0.0.0.0", 0),
        ("SITE_CONTACT = ops", 0),
        ("RPC_LOG = YES", 0),
        ("VM_USE_OPERATIONS = delete", 0),
        ("VM_RESTRICTED_ATTR = “EMULATOR”", 0),
        ("ONEGATE_ENDPOINT = 127.0.0.1:5030", 0),
        ("MAX_BACKUPS = -1", 0),
        ("ZONE_ID = 0", 0),
        ("VM_MANAGE_OPERATIONS = rebot", 0),
        ("VM_RESTRICTED_ATTR = EMULATR", 1),
        ("TEMPLATE_RESTRICTED_ATTR = RAW", 1),
        ("API_TSL = [KEY=/a]", 1),
        ("DEFAULT_VDC_HOST_ACL = NONE", 1),
    ],
)
def test_check_names_what_has_no_effect_and_fails_if_a_guard_is_off(tmp_path, capsys, text, code):
    path = tmp_path / "oned.conf"
    path.write_text(text, encoding="utf-8")
    assert exit_code(oned, "oned", ["check", "--config-only", "-c", str(path)], failure=1) == code
    assert f"{path}:1: {text.split()[0]}" in capsys.readouterr().err


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be"])
def test_file_saved_on_windows_is_read(tmp_path, encoding):
    path = tmp_path / "oned.conf"
    path.write_text(default_text().replace("= 2633", "= 3000"), encoding=encoding, newline="\r\n")
    config = load_config(path)
    assert (config, config.warnings) == (parse_config("PORT = 3000", path=path), ())


def test_joining_server_does_not_inherit_a_lower_case_id():
    assert parse_config(for_member("federation = [server_id = 0]")).federation.server_id == "AUTO"
