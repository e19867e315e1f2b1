"""A command that fails, or does only a part of its work, says why and what to do next."""

import json
import os

import pytest

from oned.base.errors import OnedError
from oned.cli import settings
from oned.cli.command import print_next_step
from oned.cli.programs.onezone import audit
from oned.model.calls import failures
from tests.oned.api.conftest import config, database, server, sources, typed

__all__ = ["config", "database", "server", "sources", "typed"]  # fixtures

CREATE = "onevm create --name a --cpu 1"


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("onetemplate show demo", "not found.\nCheck the name with 'onetemplate list'"),
        ("onetemplate show demo", "ask them to share it"),
        ("onevm log db", "For a terminated VM, give its ID"),
        ("onevm disk-attach web --size 1G", "See: onevm disk-attach --help"),
        ("onevm disk-attach web --imgae 1", "--image"),
        (CREATE, "positive integer value. It is missing. Set MEMORY or --memory"),
        (f"{CREATE} --memory 64 --nic private", "No network of that name exists that you may use"),
        (f"{CREATE} --memory 64 --disk private", "No image of that name exists that you may use"),
    ],
)
async def test_a_refusal_names_the_next_step(typed, line, advice):
    code, out, error = await typed(*line.split())
    assert (code, out) == (255, "")
    assert advice in error


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("MEMROY=64", "Did you mean MEMORY instead of MEMROY?"),
        ("MEMORY=64\nNIC=[NETWROK=a]", "Did you mean NETWORK instead of NETWROK?"),
        ("MEMORY=64\nDISK=[IMGAE=a]", "Did you mean IMAGE instead of IMGAE?"),
    ],
)
async def test_a_missing_attribute_is_sought_among_misspellings(typed, tmp_path, text, advice):
    (path := tmp_path / "vm").write_text(f"CPU=1\n{text}")
    assert advice in (await typed("onevm", "create", path))[2]


async def test_only_a_network_that_the_caller_may_use_is_suggested(typed, tmp_path):
    (path := tmp_path / "net").write_text("NAME=lan\nVN_MAD=dummy\nBRIDGE=br0")
    await typed("onevnet", "create", path)
    await typed("onevdc", "delgroup", "default", "users")  # It grants the use of all networks.
    await typed("oneuser", "create", "ann", "a-secret")
    line = f"{CREATE} --memory 64 --nic lan --user ann --password a-secret".split()
    assert "No network of that name exists" in (await typed(*line))[2]
    await typed("onevnet", "chmod", "0", "604")
    assert "NETWORK_ID = 0" in (await typed(*line))[2]


@pytest.mark.parametrize(
    ("text", "command"),
    [(failures.UNAUTHENTICATED, "oneuser login"), (failures.ZONE_DISABLED, "onezone enable")],
)
def test_a_fixed_refusal_is_followed_by_a_command(capsys, text, command):
    print_next_step(OnedError(f"[one.vm.action] {text}"))
    assert command in capsys.readouterr().err


def test_the_oned_conf_of_a_local_zone_implies_its_variables(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "environ", {})
    servers = [{"name": "server-0", "endpoint": "http://127.0.0.1:1/RPC2"}]
    (tmp_path / "zone.json").write_text(json.dumps({"servers": servers}))
    path = tmp_path / "server-0" / "oned.conf"
    variables = settings.server_variables(path)
    assert variables["ONED_VAR"] == str(tmp_path / "server-0" / "var")
    assert variables["ONE_AUTH"] == str(tmp_path / "one_auth")
    assert settings.server_variables(tmp_path / "other" / "oned.conf") == {}
    monkeypatch.setattr(os, "environ", {"ONED_VAR": "/elsewhere"})
    assert settings.server_variables(path) == {"ONED_VAR": "/elsewhere"}


@pytest.mark.parametrize("reference", ["IMAGE_ID=0", "IMAGE=os", "IMAGE=os, IMAGE_UNAME=oneadmin"])
async def test_a_recursive_deletion_names_the_images_that_stay(typed, tmp_path, reference):
    await typed("onehost", "create", "sim", "-i", "dummy", "-v", "dummy", "--no-wait")
    (path := tmp_path / "template").write_text("NAME=sim\nDS_MAD=dummy\nTM_MAD=dummy")
    await typed("onedatastore", "create", path)
    path.write_text("NAME=os\nSOURCE=/images/os\nSIZE=1\nFORMAT=raw")
    created = await typed("oneimage", "create", path, "-d", "sim", "--no_check_capacity")
    assert created == (0, "ID: 0\n", "")
    path.write_text(f"NAME=golden\nCPU=1\nMEMORY=64\nDISK=[{reference}]")
    await typed("onetemplate", "create", path)
    assert await typed("onevm", "create", path, "--hold") == (0, "ID: 0\n", "")
    code, out, error = await typed("onetemplate", "delete", "golden", "--recursive")
    assert (code, out) == (0, "")
    assert "Image 0 (os) was kept. It is not known to have been made for this template." in error


def test_the_audit_trail_explains_an_error_code(capsys):
    record = {"time": "T", "via": "api", "user": "ann", "uid": 2, "parameters": {}, "objects": []}
    audit._print_text(record | {"call": "one.image.delete", "error": "ACTION"})
    heading, cause = capsys.readouterr().out.splitlines()
    assert heading == "T ann (2): one.image.delete, refused: ACTION"
    assert cause.startswith("  The reason is not recorded. Possible causes: it is still in use")


@pytest.mark.parametrize(("enable", "ending"), [(True, ".enable"), (False, ".enable disable")])
def test_the_audit_trail_tells_disabling_from_enabling(capsys, enable, ending):
    record = {"time": "T", "call": "one.zone.enable", "objects": [], "via": "server"}
    audit._print_text(record | {"parameters": {"enable": enable}})
    assert capsys.readouterr().out.endswith(f"{ending}\n")


def test_a_missing_default_oned_conf_names_the_way_to_a_local_zone(tmp_path, monkeypatch):
    monkeypatch.delenv("ONE_AUTH", raising=False)
    monkeypatch.setattr("oned.config.reader.CONFIG_PATH", str(path := tmp_path / "oned.conf"))
    with pytest.raises(OnedError, match=r"name a server instead: -c zone/server-0/oned\.conf"):
        settings.settings(path)
