"""Every command that changes an object outlasts conflicts, and says what a sync does to it."""

import json

import pytest
import yaml

from onezone_operator import naming
from onezone_operator.naming import LAST_APPLIED
from onezone_operator.plugin import edits
from onezone_operator.plugin.syncs import build_advice

FLUX = {"labels": {"kustomize.toolkit.fluxcd.io/name": "zones"}}
ARGO_CD = {"annotations": {"argocd.argoproj.io/tracking-id": "zones:onezone.dev/OneZone:a/zone"}}
HOST_KEY = "host1 ssh-ed25519 AAAAC3Nz"
COMMANDS = [
    ("fence", "zone", "2"),
    ("seal", "zone", "--new-key", "key", "--replace"),
    ("known-hosts", "zone", "--add", "-"),
]


@pytest.fixture(autouse=True)
def writable(server, monkeypatch):
    server.writable = {naming.KIND, "Secret", "Pod"}
    monkeypatch.setattr(edits, "PAUSES_SECONDS", (0, 0, 0))


def owner(manager, operation, **spec):
    fields = {"f:spec": {f"f:{name}": below for name, below in spec.items()}}
    return {"managedFields": [{"manager": manager, "operation": operation, "fieldsV1": fields}]}


def applied(**spec):
    return {"annotations": {**ARGO_CD["annotations"], LAST_APPLIED: json.dumps({"spec": spec})}}


def advice(metadata, stored, **change):
    live = {"kind": naming.KIND, "metadata": {"name": "zone", **metadata}, "spec": stored}
    return build_advice(live, {"spec": change})


@pytest.mark.parametrize("words", COMMANDS, ids=lambda words: words[0])
async def test_a_conflict_is_retried(server, run, words):
    server.conflicts = 3
    result = await run(*words, input=HOST_KEY)
    assert (result.exit_code, server.conflicts) == (0, 0), result.output


@pytest.mark.parametrize("words", COMMANDS, ids=lambda words: words[0])
async def test_endless_conflicts_end_with_the_right_advice(server, run, words):
    server.conflicts = 100
    result = await run(*words, input=HOST_KEY)
    assert result.exit_code == 3
    assert "try:   the same command again" in result.stderr


@pytest.mark.parametrize("words", COMMANDS[::2], ids=lambda words: words[0])
async def test_the_lines_for_git_are_what_was_written(server, run, words):
    key = ("Secret", "zone-ssh") if words[0] == "known-hosts" else (naming.KIND, "zone")
    live = server.world.objects[key]
    live["metadata"].setdefault("labels", {}).update(FLUX["labels"])
    result = await run(*words, input=HOST_KEY)
    ((section, fields),) = yaml.safe_load(result.stderr.split("\n\n")[1]).items()
    assert fields.items() <= live[section].items()
    assert "Flux" not in result.stdout


async def test_without_a_tool_nothing_is_printed(server, run):
    assert (await run("fence", "zone", "2")).stderr == ""


async def test_the_fields_of_an_earlier_plugin_lose_their_manager(server, run):
    metadata = server.world.objects[naming.KIND, "zone"]["metadata"]
    (other,) = owner("helm", "Update", replicas={})["managedFields"]
    metadata |= owner("kubectl-onezone", "Update", sealing={})
    metadata["managedFields"].append(other)
    await run("fence", "zone", "2")
    assert metadata["managedFields"] == [other]


def test_a_secret_value_is_not_printed():
    live = {"kind": "Secret", "metadata": {"name": "keys", **FLUX}}
    text = build_advice(live, {"data": {"id_ed25519": "c2VjcmV0", "known_hosts": "aG9zdA=="}})
    assert "c2VjcmV0" not in text
    assert "copy that field from Secret keys" in text
    assert "known_hosts: aG9zdA==" in text
    assert "remove that field" in build_advice(live, {"data": {"recovery_key": None}})


ONE = {'v:"zone-1"': {}}


@pytest.mark.parametrize(
    ("metadata", "wanted", "is_reverted"),
    [
        (FLUX | owner("kustomize-controller", "Apply", fencedServers=ONE), [], True),
        (FLUX | owner("kustomize-controller", "Apply", fencedServers=ONE), [1, 2], False),
        (FLUX | owner("kustomize-controller", "Apply", replicas={}), [], False),
        (FLUX | owner("kubectl-patch", "Update", fencedServers=ONE), [1], True),
        (FLUX | owner("kubectl-patch", "Update", fencedServers=ONE), [], False),
        (ARGO_CD | owner("kubectl-patch", "Update", fencedServers=ONE), [1], False),
        (applied(fencedServers=["zone-1"]), [1, 2], True),
        (applied(fencedServers=[]), [1], True),
        (applied(fencedServers=[]), [], False),
        (applied(replicas=3), [], False),
    ],
)
def test_a_list_is_reverted_as_its_tool_merges_it(metadata, wanted, is_reverted):
    servers = [f"zone-{number}" for number in wanted]
    text = advice(metadata, {"fencedServers": ["zone-1"]}, fencedServers=servers)
    assert text.startswith("warning: the next sync") == is_reverted
    assert ("A sync keeps spec.fencedServers" in text) != is_reverted


def test_a_value_is_reverted_only_if_it_differs_from_the_applied_one():
    metadata = FLUX | owner("kustomize-controller", "Apply", confirm={})
    assert "reverts spec.confirm" in advice(metadata, {"confirm": False}, confirm=True)
    assert "reverts" not in advice(metadata, {"confirm": True}, confirm=True)
