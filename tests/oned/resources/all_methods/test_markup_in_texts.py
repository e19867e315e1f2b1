"""Users' text stays text: a zone decides the same if all of it looks like the zone's own XML.

Two zones get the same calls. In one, every template, vector, name and report also has harmless
text. In the other, that text is made of the names and the markup of the kind that stores it. All
such text has a mark, and what has the mark is left out when the two are compared.
"""

import random
import re
import sqlite3
from collections import defaultdict
from functools import cache
from operator import methodcaller

import pytest
from lxml import etree

from oned.config import parse_config
from oned.console.views.pools import POOLS
from oned.controller.drivers import dummy
from oned.model.access.acl import ObjectType
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common.lists import Listing, Stream
from oned.model.observed import Observed
from oned.model.pools.objects import MODELS
from oned.model.samples import VmSample
from oned.resources.hooks import bodies, call_events, state_events
from oned.resources.hosts import inventory, outlines, reports
from oned.resources.vms.backups.queue_order import Turns
from oned.resources.vms.methods import backup_queue
from oned.template import Template, Vector
from tests.oned.resources.support import observed_zone, scheduling_zone
from tests.oned.resources.support.backup_zone import RESTIC
from tests.oned.resources.support.decisions import ALICE, METHODS, Known, new_call
from tests.oned.resources.support.life_cycle import REPORT
from tests.oned.resources.support.method_effects import CHANGES, CREATIONS
from tests.oned.resources.support.scheduling_zone import parse

NODE = {"id": 0, "cores": [[0], [1]], "memory_kb": 2**20, "pages": [], "distances": [10]}
SEEDS = range(3)
MARK = "4242"
"""Digits, so that a value can be a number and a name can contain it."""

MEANT = {
    "": "NAME",
    "backupjob": "PRIORITY",
    "datastore": "BASE_PATH DISK_TYPE DS_MAD TM_MAD TOTAL_MB TYPE",
    "hook": "TYPE",
    "host": "IM_MAD VM_MAD",
    "image": "DISK_TYPE FORMAT FS PATH PERSISTENT SIZE SOURCE TYPE",
    "market": "MARKET_MAD STATE TOTAL_MB",
    "marketapp": "APPTEMPLATE64 DESCRIPTION FORMAT MD5 ORIGIN_ID SIZE SOURCE TYPE VERSION",
    "vm": "DEPLOY_ID",
    "vn": "BRIDGE BRIDGE_TYPE OUTER_VLAN_ID PHYDEV VLAN_ID VN_MAD",
}
"""The names of elements that mean something as attributes, too."""

KINDS = {model.KIND.root: model.KIND for model in MODELS.values()}
WITH_TEMPLATE = ("allocate", "update", "add_ar", "attach", "attachnic", "roleadd")
WITH_FREE_ITEMS = ("AR", "DISK", "GRAPHICS", "NIC", "ROLE", "RULE")
WITH_FREE_TEXTS = {"marketapp": ("DESCRIPTION", "VERSION"), "document": ("NAME",)}
WITH_NAME = {"vm.snapshotcreate": 1, "vm.disksnapshotcreate": 2, "vm.disksnapshotrename": 3}


class Harmless:
    def text(self, _noun):
        return MARK

    def items(self, _noun):
        return {}

    def attributes(self, _noun):
        return Template.parse(f"NOTE{MARK}=1")


class Hostile:
    """Imitates what the harmless zone stores and shows."""

    def __init__(self, seed):
        self._rng, self._samples = random.Random(seed), samples()

    @cache  # noqa: B019
    def _pieces(self, noun):
        roots = self._samples[noun]
        pieces = {"<![CDATA[", "]]", "&amp;", f"</{roots[0].tag}>"}
        for it in (it for root in roots for it in root.iter()):
            pieces |= {f"<{it.tag}>", f"</{it.tag}>", f"<{it.tag}/>", f"<{it.tag}><![CDATA[1"}
            pieces |= {f"<{it.tag}><{child.tag}>" for child in it}
            pieces |= {f"<{it.tag}>{value}</{it.tag}>" for value in (it.text or "", "100")}
        return sorted(it for it in pieces if len(it) < 60)

    def text(self, noun, count=2):
        return MARK + "".join(self._rng.choices(self._pieces(noun), k=count)).replace("]]>", "]] ")

    def items(self, noun):
        tags = [it.tag for it in KINDS[self._samples[noun][0].tag].elements if it.is_template]
        return {tag: self.text(noun) for tag in (*tags, self._samples[noun][0].tag)}

    def attributes(self, noun):
        roots, rng, made = self._samples[noun], self._rng, Template()
        meant = f"{MEANT['']} {MEANT.get(noun, '')}".split()
        for tag in sorted(KINDS[roots[0].tag].tags - {*meant}):
            names = sorted({it.tag for root in roots for it in root.iterfind(f"{tag}/*")})
            names = names[:2] if len(names) > 1 else rng.choice([[], [], [*names, tag]])
            values = [rng.choice([MARK, self.text(noun)]) for _ in range(3)]
            made.add(tag, Vector(zip(names, values, strict=False)) if names else values[0])
        # These sort before and behind all others. The vector has true names with true values.
        true = {it.tag: it.text for root in roots for it in root.iter() if it.text}
        items = rng.sample(sorted(true.items()), min(len(true), 30))
        made.add(f"A{MARK}", Vector([*items, ("READY", "YES")]))
        whole = etree.tostring(rng.choice(roots), encoding="unicode")
        made.add(f"AA{MARK}", whole[:3000])
        made.add(f"ZZ{MARK}", f"{self.text(noun, 300)}<![CDATA[")
        return made


@cache
def unmarked(value):
    """Return a value without the users' text."""
    if not isinstance(value, str):
        return value
    if not value.startswith("<"):
        value = re.sub(r'"description":".*?"', "", value)  # A backup gets the whole body.
        return MARK if MARK in value else value
    root = etree.fromstring(f"<ALL>{value}</ALL>")
    for it in root.xpath("//USER/TEMPLATE/TOKEN_PASSWORD"):
        it.text = "random"
    for it in reversed(
        root.xpath(f"//*[contains(name(), '{MARK}') or contains(text(), '{MARK}')]")
    ):
        parent = it.getparent()
        parent.remove(it)
        if not len(parent) and parent.getparent().tag in ("TEMPLATE", "USER_TEMPLATE"):
            parent.getparent().remove(parent)
    for it in root.xpath("//TEMPLATE_WARNING"):  # It names the attributes that have no effect.
        if "Unusable reference" not in it.text:
            it.getparent().remove(it)
        it.text = str(it.text.count("Unusable reference"))
    return etree.tostring(root, encoding="unicode")


class Recorded(Known):
    """Adds users' text to each call, and keeps a trace of the answers, rows and events."""

    def __init__(self, texts):
        self.texts, self.trace, self.may_refuse = texts, [], False
        super().__init__()
        self.trace = ["bootstrapped"]
        self.config = parse_config("FEDERATION = [ MODE = MASTER ]")

    def write(self, statements):
        statements = list(statements)
        if self.trace:
            self._record_events(statements)
            self.trace += [(it.sql, *map(unmarked, it.parameters)) for it in statements]
        super().write(statements)

    def _record_events(self, entry):
        view = new_call(self, bodies.SUBSCRIBER)
        for source in state_events.SOURCES.values():
            for oid, after in bodies.written(source.model.KIND.rows, entry):
                before = bodies.stored(view, source.model, oid)
                if event := state_events.detect(source, oid, before, after):
                    self.trace.append((*event.topics(), unmarked(event.render(view, entry))))
                if source is state_events.VM and after:
                    self.trace.append(bool(call_events.ready_report(oid, before, after)))

    def __call__(self, caller, method, *arguments):
        name, given = method.removeprefix("one."), list(arguments)
        noun, verb = name.split(".")
        if verb in WITH_TEMPLATE and noun in CREATIONS:
            given = [self._with_text(noun, verb, it) for it in given]
        if name in WITH_NAME:
            given[WITH_NAME[name]] = self.texts.text(noun)
        try:
            answer = super().__call__(caller, method, *given)
        except Failure as failure:
            if not self.may_refuse:
                raise
            self.trace.append((method, failure.code, failure.text))
            return None
        if isinstance(answer, Listing):
            answer = f"<POOL>{answer.show(self.rows(*answer.chosen.objects()))}</POOL>"
        elif isinstance(answer, Stream):
            answer = f"<POOL>{''.join(answer.parts())}</POOL>"
        self.trace.append((method, unmarked(answer)))
        return answer

    def _with_text(self, noun, verb, given):
        if not isinstance(given, TemplateArgument):
            return given
        made = self.texts.attributes(noun) if verb in ("allocate", "update") else Template()
        for name, value, _ in given.read():
            more = self.texts.items(noun) if name in WITH_FREE_ITEMS else {}
            made.add(name, Vector({**value, **more}) if more else value)
        for name in WITH_FREE_TEXTS.get(noun, ()) if verb == "allocate" else ():
            made.set(name, self.texts.text(noun))
        return TemplateArgument(made)


class Zone(observed_zone.Zone):
    """Attributes:
    busy: the tables of the busy zone.
    complete: the same, with one more object of each kind.
    """

    def __init__(self, texts):
        scheduling_zone.Zone.__init__(self, Recorded(texts))
        self.fill()
        self.busy = self._tables()
        for noun, lines in CREATIONS.items():
            self.type(f"{noun}.update {self.type(lines)} '' 1")
        self.complete, self.history = self._tables(), self.known.trace

    def _tables(self):
        self.known._connection.commit()
        return self.known._connection.serialize()

    def trace(self, tables, act):
        self.known.close()
        self.known._connection = sqlite3.connect(":memory:")
        self.known._connection.deserialize(getattr(self, tables))
        self.known.trace, self.known.now, self.known.observed = [tables], Known.now, Observed()
        self.known.may_refuse = tables == "complete"  # Each call on the busy zone must succeed.
        act(self)
        return self.known.trace

    def objects(self, noun):
        """Return the kind that has these methods, and the ID and body of each object."""
        counted = METHODS.get(f"one.{noun}.update").rights[0].split()[-1]
        kind = MODELS[ObjectType[counted]].KIND
        return kind, self.known.rows(f"SELECT oid, body FROM {kind.table}")


@cache
def zone_with(seed):
    return Zone(Harmless() if seed is None else Hostile(seed))


@cache
def samples():
    """Return the XML of the harmless zone's objects, as stored and as shown."""
    found = defaultdict(list)

    def collect(zone):
        back_up(zone)
        for noun in CREATIONS:
            kind, rows = zone.objects(noun)
            for oid, body in rows:
                for text in (body, zone.type(f"{noun}.info {oid}")):
                    found[noun] += etree.fromstring(unmarked(text)).iterfind(kind.root)

    zone_with(None).trace("complete", collect)
    return found


def report_hosts(zone):
    for oid, body in zone.objects("host")[1]:
        host, texts = outlines.parse(body), zone.known.texts
        zone.known.trace.append((host.name, host.state, host.target, host.cluster_id, host.vms))
        attributes = {name: it for name, it, _ in texts.attributes("host") if isinstance(it, str)}
        report = REPORT | {"attributes": attributes, "warnings": [texts.text("host")]}
        zone.known.observed.hosts[oid] = (zone.known.now, report)
        zone.known.decide(reports.record, oid, report)
        zone.known.decide(inventory.record, oid, {"devices": [], "nodes": [NODE]})


def read_everything(zone):
    """As the API and the console do."""
    report_hosts(zone)
    for oid, _ in zone.objects("vm")[1]:
        zone.known.observed.samples.vms[oid] = VmSample(oid, *range(12), ())
    zone.type("vmpool.infoextended -2 -1 -1 -1; vmpool.accounting -2 -1 -1")
    for noun in CREATIONS:
        zone.listed(noun, "new")
        for oid, _ in zone.objects(noun)[1]:
            zone.type(f"{noun}.info {oid}")
            others = METHODS.get(f"one.{noun}.info").parameters[1:]
            zone.call(f"{noun}.info", oid, *[False for _ in others], caller=ALICE)
    for pool in POOLS.values():
        columns = [*pool.sorts.values(), *[pool.group_of] * callable(pool.group_of)]
        for (body,) in zone.known.rows(f"SELECT body FROM {pool.kind.table}"):
            zone.known.trace.append([column(body) for column in columns])
    zone.known.trace.append(zone.findings())


def back_up(zone):
    vault = zone.call("datastore.allocate", parse(RESTIC), -1)
    for name, vms in (("first", "0"), ("refused", "0,1"), ("urgent", "1")):
        job = zone.type(
            f"""backupjob.allocate 'NAME={name} BACKUP_VMS="{vms}" DATASTORE_ID={vault}'"""
        )
        if job is not None:
            zone.type(f"backupjob.priority {job} {50 + job}; backupjob.backup {job}")
            zone.type(f"backupjob.schedadd {job} SCHED_ACTION=[TIME=1800000000]")
    turns = Turns()
    while (vm := zone.known.decide(turns.next_vm)) is not None:
        zone.known.trace.append(vm)
        zone.known.decide(backup_queue.visit, vm)
        zone.type("backupjobpool.info -2 -1 -1")
    return vault


def leave_the_jobs(zone):
    vault = back_up(zone)
    for job, _ in zone.objects("backupjob")[1]:
        zone.type(f"backupjob.delete {job}")
    assert zone.type(f"vm.backup 0 {vault} no") == 0


def schedule(zone):
    report_hosts(zone)
    zone.place(
        "", scheduling_zone.role("web"), 'SCHED_REQUIREMENTS="NAME = kvm-c" NIC=[NETWORK_MODE=auto]'
    )
    zone.known.trace += [zone.next_host(0), zone.optimize()]
    zone.type("vm.update 0 READY=YES 1; vm.update 0 '' 1")


def delete_everything(zone):
    zone.type("vm.action undeploy 0; datastore.update 1 TM_MAD=ssh 1; vdc.addhost 100 0 1")
    for noun in (*sorted(CREATIONS.keys() - {"vm", "user"}), "user"):
        for oid, _ in reversed(zone.objects(noun)[1]):
            zone.type(f"{noun}.delete {oid}")


def assert_same(hostile, harmless):
    for one, other in zip(hostile, harmless, strict=False):
        assert one == other
    assert len(hostile) == len(harmless)


@pytest.fixture(scope="module", autouse=True)
def _zones():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(dummy, "_REMOVE_SECONDS", 0)
        yield
    for seed in (None, *SEEDS):
        zone_with(seed).known.close()
    for each in (zone_with, samples, unmarked):
        each.cache_clear()


@pytest.mark.parametrize("seed", SEEDS)
def test_objects_of_every_kind_are_created_alike(seed):
    zone = zone_with(seed)
    assert_same(zone.history, zone_with(None).history)
    zone.trace("complete", lambda _: None)
    for kind in KINDS.values():
        stored = zone.known.rows(f"SELECT body FROM {kind.table}")
        assert any(f"<ZZ{MARK}>" in body for (body,) in stored), f"add {kind.root} to CREATIONS"


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("act", [read_everything, leave_the_jobs, schedule, delete_everything])
def test_the_zone_decides_alike(act, seed):
    assert_same(*(zone_with(it).trace("complete", act) for it in (seed, None)))


@pytest.mark.parametrize("seed", SEEDS)
def test_each_method_has_the_same_effect(seed):
    for lines, read, _, _ in CHANGES[seed :: len(SEEDS)]:
        act = methodcaller("type", f"{lines}; {read}")
        assert_same(*(zone_with(it).trace("busy", act) for it in (seed, None)))
