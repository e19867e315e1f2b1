"""Commands let the server filter, and print the same if it cannot."""

import json

import pytest
import yaml
from lxml import etree

from oned.cli.client import Client, UnknownMethodError
from oned.cli.toolkit.documents import print_document
from tests.oned.api.conftest import config, database, server, sources, typed

__all__ = ["config", "database", "server", "sources", "typed"]  # fixtures


@pytest.mark.parametrize("can_find", [True, False])
async def test_names_and_filters(typed, monkeypatch, can_find):
    for name in ("web", "a b", "1.0"):
        await typed("onevm", "create", "--name", name, "--cpu", "1", "--memory", "1", "--hold")
    methods = []

    def call_once(self, method, *rest, original=Client.call_once):
        if method == "one.system.find" and not can_find:
            raise UnknownMethodError(method)
        methods.append(method)
        return original(self, method, *rest)

    async def listed(*words):
        _, out, _ = await typed("onevm", "list", "--csv", "--no-header", "-l", "ID", *words)
        return sorted(out.split())

    monkeypatch.setattr(Client, "call_once", call_once)
    assert (await typed("onevm", "show", "a b"))[1].startswith("VIRTUAL MACHINE 1 ")
    assert "VM named we not found" in (await typed("onevm", "show", "we"))[2]
    assert await listed("-f", "NAME=web,USER=oneadmin,STAT=hold") == ["0"]
    assert await listed("-f", "HOST=none") == []
    assert await listed("-f", "NAME=1") == []
    assert await listed("-f", "NAME=1.0") == ["2"]
    assert await listed("-n", "-f", "USER=0", "-f", "GROUP=0") == ["0", "1", "2"]
    assert await listed("-n", "-f", "USER=3") == []
    assert ("one.vmpool.info" not in methods) == can_find
    assert await listed("-f", "HOST=") == ["0", "1", "2"]
    assert await listed("-f", "NAME=web,NAME=a b", "--operator", "OR") == ["0", "1"]
    assert await listed("-f", "NAME=web", "--search", "VM.NAME=a") == []


def test_yaml_keeps_every_text_a_text(capsys):
    texts = (
        "1",
        "1.5",
        "no",
        "~",
        "2027-01-01",
        "02:00:0a",
        "- a",
        "a: b #c",
        "a\n b\n",
        "é🚀",
        "<<",
    )
    root = etree.fromstring("<VM><EMPTY/></VM>")
    for text in (*texts, "", "long " * 40):
        etree.SubElement(etree.SubElement(root, "ON"), "NULL").text = text
    print_document(root, "json")
    as_json = json.loads(capsys.readouterr().out)
    print_document(root, "yaml")
    assert yaml.safe_load(capsys.readouterr().out) == as_json
