"""The hardware that an installation chooses for its system, and the forms that change it."""

import pytest

from oned.resources.hosts.model import MONITORED, Host
from oned.template import Template
from tests.oned.console.browser import describe, submit

LINUX = {"NAME": "guest", "DATASTORE_ID": "100", "NIC": "0"}
WINDOWS = LINUX | {"SYSTEM": "windows11"}
HOSTS = ((0, "Nehalem Haswell Broadwell"), (0, "Nehalem Haswell"), (100, "Nehalem"))


@pytest.fixture(autouse=True)
async def stock(alice, one, database):
    """An ISO and a network in cluster 0, and hosts without swtpm, which alice cannot read."""
    await one("cluster.allocate", "old")
    store = "NAME=store DS_MAD=dummy TM_MAD=dummy DATASTORE_CAPACITY_CHECK=NO"
    await one("datastore.allocate", store, -1)
    await one("image.allocate", "NAME=setup TYPE=CDROM SOURCE=/iso FORMAT=raw SIZE=9", 100)
    await one("image.chmod", 0, 1, 1, 0, 1, 0, 0, 1, 0, 0)
    await one("vn.allocate", "NAME=n VN_MAD=fw AR=[TYPE=IP4, IP=10.0.0.9, SIZE=9]", -1)
    for oid, (cluster, models) in enumerate(HOSTS):
        await one("host.allocate", f"node{oid}", "dummy", "dummy", cluster)
        host = Host.load(database, oid)
        host.state = MONITORED
        host.share.update(MAX_CPU=800, MAX_MEM=16 << 20, MAX_DISK=1 << 20, FREE_DISK=1 << 20)
        host.template = Template.parse(f'KVM_CPU_MODELS="{models}" SWTPM=NO')
        database.connection.execute("UPDATE host_pool SET body=? WHERE oid=?", (host.body(), oid))


async def install(alice, one, answers):
    answer = await submit(alice, "vm-install", **answers)
    assert "error" not in answer
    return (await one("vm.info", answer["id"])).TEMPLATE


async def test_windows_gets_what_its_installer_needs(alice, one):
    vm = await install(alice, one, WINDOWS | {"VCPU": "4"})
    assert (vm["OS"]["FIRMWARE"], vm["OS"]["FIRMWARE_SECURE"]) == ("UEFI", "YES")
    models = [vm[name]["MODEL"] for name in ("TPM", "NIC", "CPU_MODEL")]
    assert models == ["tpm-crb", "e1000e", "Haswell"]
    assert [disk["TARGET"][:2] for disk in vm["DISK"]] == ["hd", "hd"]
    assert (vm["MEMORY"], vm["DISK"][0]["SIZE"], vm["TOPOLOGY"]["CORES"]) == ("4096", "65536", "4")
    for name, value in {"VCPU": "1", "MEMORY": "2G", "NEW_DISK": "20G"}.items():
        small = await describe(alice, "vm-install", **WINDOWS | {name: value})
        assert small["warning"].count("Windows 11 needs at least") == 1
    assert (await submit(alice, "vm-install", **LINUX, SYSTEM="dos"))["field"] == "SYSTEM"


async def test_the_form_says_what_the_hosts_lack(alice, database):
    applied = database.applied
    assert "No swtpm" in (await describe(alice, "vm-install", **WINDOWS))["notes"][-1]
    assert "swtpm" not in str((await describe(alice, "vm-install", **LINUX))["notes"])
    assert database.applied == applied


async def test_an_administrators_cpu_model_is_not_overridden(alice, one):
    await one("cluster.update", 0, "CPU_MODEL=[MODEL=host-passthrough]", 1)
    assert "CPU_MODEL" not in await install(alice, one, LINUX)


async def test_a_tpm_and_another_cpu_model_can_follow(alice, one):
    vm = await install(alice, one, LINUX)
    assert (vm["OS"]["FIRMWARE"], vm["CPU_MODEL"]["MODEL"]) == ("BIOS", "Haswell")
    (field,) = (await describe(alice, "vm-cpu-model", 0))["fields"]
    assert {it["value"]: it["detail"] for it in field["options"]}["Broadwell"] == "only some hosts"
    assert "error" not in await submit(alice, "vm-tpm", 0)
    for model in ("Broadwell", ""):
        assert "error" not in await submit(alice, "vm-cpu-model", 0, CPU_MODEL=model)
        shown = (await alice.view(view="vm", id=0))["data"]
        assert (shown["cpu_model"], shown["tpm"]) == (model, "tpm-crb")


async def test_a_cpu_model_that_would_not_apply_is_warned_of(admin, one, vm):
    async def warning(model):
        return (await describe(admin, "vm-cpu-model", vm, CPU_MODEL=model))["warning"]

    await one("vm.deploy", vm, 1, False, -1)
    assert "lacks Broadwell" in await warning("Broadwell")
    assert [await warning(model) for model in ("", "Haswell", "host-model")] == [""] * 3
    await one("cluster.update", 0, "EVC_MODE=Nehalem", 1)
    assert "no effect" in await warning("Haswell")
