"""Objects that release 0.1 stored above today's limits can be operated, but cannot grow forever."""

import pyone
import pytest

from oned.model.accounts.users import User
from oned.model.tables.entry import Change
from oned.resources.documents import Document

MEGABYTE = "x" * 1_000_000


def store(database, model, oid, attributes):
    found = model.load(database, oid)
    for name, value in attributes.items():
        found.template.set(name, value)
    database.apply(Change((found.update(),)))


@pytest.mark.parametrize("size", [400_000, 3_000_000])
async def test_a_large_user(one, as_user, database, size):
    uid = await one("user.allocate", "alice", "password", "core")
    store(database, User, uid, {"OLD": "x" * size})
    await one("user.passwd", uid, "new-word")
    await as_user("alice:new-word")("user.update", uid, "A=1", 1)
    await one("user.chgrp", uid, await one("group.allocate", "lab"))
    await one("user.enable", uid, False)
    user = User.load(database, uid)
    assert (user.enabled, user.gname, user.template.get("A")) == (False, "lab", "1")
    await one("user.update", uid, f"B={MEGABYTE[:100_000]}", 1)
    with pytest.raises(pyone.OneInternalException, match="256 KiB at most: shorten"):
        await one("user.update", uid, f"C={MEGABYTE[:100_000]}", 1)
    assert await one("user.delete", uid) == uid


async def test_a_large_document(one, database):
    oid = await one("document.allocate", "NAME=a", 1)
    store(database, Document, oid, dict.fromkeys("ABC", MEGABYTE))
    await one("document.rename", oid, "longer")
    await one("document.chmod", oid, 1, 1, 0, 1, 0, 0, 0, 0, 0)
    await one("document.chown", oid, 1, 1)
    await one("document.update", oid, f"D={MEGABYTE}", 1)
    clone = await one("document.clone", oid, "copy")
    found = Document.load(database, oid)
    assert (found.name, found.uid, found.permissions.mode) == ("longer", 1, 0o640)
    assert Document.load(database, clone).template.names() == list("ABCD")
    with pytest.raises(pyone.OneInternalException, match=r"4 MiB at most\. Replace"):
        await one("document.update", oid, f"E={MEGABYTE}", 1)
    await one("document.update", oid, "A=1", 1)
    await one("document.update", oid, "B=1", 1)
    with pytest.raises(pyone.OneInternalException, match="2 MiB at most"):
        await one("document.update", oid, f"B={MEGABYTE}", 1)
    assert await one("document.delete", clone) == clone


async def test_a_document_with_many_attributes(one, database):
    oid = await one("document.allocate", "NAME=a", 1)
    store(database, Document, oid, {f"A{number}": "1" for number in range(5000)})
    await one("document.update", oid, "B=1", 1)
    with pytest.raises(pyone.OneInternalException, match="attributes at most"):
        await one("document.update", oid, " ".join(f"C{n}=1" for n in range(4000)), 1)
    assert len(Document.load(database, await one("document.clone", oid, "b")).template) == 5001
