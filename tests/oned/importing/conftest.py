"""Imports the databases of ``lab.opennebula``, and makes calls on the result without a server."""

import tempfile
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest
from lxml import etree

from lab.opennebula import Database
from oned import fsck
from oned.config import Config
from oned.importing.conversion import Request, convert
from oned.model.access.callers import SERVER
from oned.model.calls.call import Call
from oned.resources.catalogue import all_methods

METHODS = all_methods()


class Imported:
    def __init__(self, result):
        self.report, self.database = result.report, result.database

    def check(self):
        assert [each.text for each in fsck.check(self.database)] == []

    def findings(self, *severities):
        return [
            f"{each.subject}: {each.problem}"
            for each in self.report.findings
            if each.severity in severities and each.kind != "SETTING"
        ]

    def decide(self, decision, *arguments, caller=SERVER, method=""):
        call = Call(
            method=method,
            caller=caller,
            facts=self.database,
            servers=SimpleNamespace(lagging=lambda _level: ()),
            config=Config(),
            now=1_800_000_000,
            fresh="f" * 64,
        )
        answer = decision(call, *arguments)
        self.database.execute(call.changes)
        return answer

    def call(self, method, *arguments, caller=SERVER):
        name = f"one.{method}"
        return self.decide(METHODS.get(name).handler, *arguments, caller=caller, method=name)

    def info(self, noun, oid):
        return etree.fromstring(self.call(f"{noun}.info", oid, False))

    def listing(self, method, *arguments, caller=SERVER):
        parts = self.call(method, *arguments, caller=caller).parts()
        return etree.fromstring(f"<LIST>{''.join(parts)}</LIST>")

    def texts(self, noun, oid, path):
        return [each.text for each in self.info(noun, oid).iterfind(path)]


@pytest.fixture
def imported(tmp_path):
    """Import a ``Database`` or a named source, with the options of ``Request``, and run fsck."""
    with ExitStack() as stack:

        def run(source, **options):
            directory = Path(tempfile.mkdtemp(dir=tmp_path))
            if isinstance(source, Database):
                source.write_sqlite(directory / "one.db")
                source = directory / "one.db"
            request = Request(str(source), **{"one_key": Database.one_key, **options})
            zone = Imported(stack.enter_context(convert(request, directory)))
            if zone.report.status == "ready":
                zone.check()
            return zone

        yield run


@pytest.fixture
def cloud():
    """A database with a tenant's running VM, and a note that is hard to quote."""
    database = Database()
    database.ana = database.user("ana", "secret")
    database.note = "café ☕ 'a' \"b\" \\ \\' \\n %_ ; -- /* \n\ttwo lines\\"
    database.objects["USER"][database.ana]["TEMPLATE"]["NOTE"] = database.note
    database.host("node", vm_mad="dummy")
    database.objects["DATASTORE"][1]["TEMPLATE"]["BRIDGE_LIST"] = "store"
    database.image("os")
    database.network("lan")
    database.vm("web", host=0, images=[0], networks=[0], owner=database.ana)
    return database
