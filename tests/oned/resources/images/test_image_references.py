"""After any sequence of calls and results, references, states and quotas agree with each other."""

import random
from collections import Counter
from contextlib import suppress

from oned.model.accounts.quotas import GROUPS
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.datastores import Datastore
from oned.resources.images import Image, State
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.storage_zone import (
    BOB,
    acquire,
    allocate,
    finish,
    open_order,
    prepared,
    release,
    used,
)

DATASTORES = (1, 100)
STEPS = 1200


def act(zone, pick, images, held):
    """One call or result, which may be refused; ``held`` has the pairs of image and VM."""
    oid, flag, name = pick([*images] or [0]), pick((True, False)), pick("ab")
    match pick(("allocate", "finish", "acquire", "release", "release", "call", "call", "call")):
        case "allocate":
            text = f"{pick(('SIZE=7', 'PATH=/var/tmp/x'))}\nPERSISTENT={pick(('YES', 'NO'))}"
            allocate(zone, text, name=name, caller=pick((ALICE, BOB)), datastore=pick(DATASTORES))
        case "finish":
            for each in [each for each in images if open_order(zone, each)][:2]:
                finish(zone, each, pick(("done", "done", "done", "failed")), size_mb=pick((5, 7)))
        case "acquire":
            acquire(zone, vm_id := pick(range(3)), ONEADMIN, IMAGE_ID=str(oid))
            held.add((oid, vm_id))
        case "release" if held:
            release(zone, *(pair := pick(sorted(held))), damaged=flag)
            held.remove(pair)
        case "call":
            calls = [
                *[("one.image.clone", oid, name, pick(DATASTORES))] * 3,
                *[("one.image.delete", oid, flag)] * 3,
                ("one.image.enable", oid, flag),
                ("one.image.persistent", oid, flag),
                ("one.image.rename", oid, name),
                ("one.image.chown", oid, pick((-1, 0, 2, 3)), pick((-1, 0, 1))),
                ("one.datastore.rename", pick(DATASTORES), pick("xyz")),
            ]
            zone(ONEADMIN, *pick(calls))


def total(images):
    found = Counter()
    for image in images:
        found["DATASTORE", str(image.datastore_id), "IMAGES"] += 1
        found["DATASTORE", str(image.datastore_id), "SIZE"] += image.size
    return found


def check(zone, images, held):
    for uid in (ALICE.uid, BOB.uid):
        assert used(zone, uid) == total(it for it in images if it.uid == uid)
    assert used(zone, 1, GROUPS) == total(it for it in images if it.gid == 1)
    stores = [Datastore.load(zone, oid) for oid in DATASTORES]
    listed = {(it.oid, it.name, oid) for it in stores for oid in it.images}
    assert listed == {(it.datastore_id, it.datastore, it.oid) for it in images}
    assert held == {(it.oid, vm_id) for it in images for vm_id in it.vms}
    copying = {(it.cloning_id, it.oid) for it in images if it.cloning_id >= 0}
    assert copying == {(it.oid, clone) for it in images for clone in it.clones}
    waiting = {(f"image-{it.oid}",) for it in images if it.is_locked or it.state == State.DELETE}
    assert waiting == set(zone.rows("SELECT name FROM open_orders"))
    for image in images:
        is_used = "USED" in image.state_name or image.state == State.CLONE
        assert image.has_failed or is_used == bool(image.vms or image.clones)
        assert not image.persistent or len(image.vms) + bool(image.clones) <= 1


def test_references_and_quotas_agree_after_every_step(known):
    zone, pick = prepared(known), random.Random(1).choice
    text = "NAME=second\nDS_MAD=fs\nTM_MAD=ssh\nBRIDGE_LIST=other"
    zone(ONEADMIN, "one.datastore.allocate", TemplateArgument.parse(text), -1)
    images, held, seen = [], set(), set()
    for _ in range(STEPS):
        with suppress(Failure):
            act(zone, pick, [image.oid for image in images], held)
            images = [Image.load(zone, oid) for (oid,) in zone.rows("SELECT oid FROM image_pool")]
            check(zone, images, held)
            seen |= {image.state for image in images}
    assert seen == set(State)
