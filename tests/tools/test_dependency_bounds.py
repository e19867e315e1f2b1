"""A library whose private names we use has an upper bound, so that `pip install` keeps working.

To raise a bound, run `make test-newest BOUNDS=ignore`, and read what the library has changed about
the names below. Python has no upper bound, so no code uses its private names.
"""

import re
from fnmatch import fnmatch
from importlib import import_module, metadata
from typing import NamedTuple

import pytest
from packaging.version import Version

from tools import private_names
from tools.commands import ROOT
from tools.envs import newest

MAJOR, MINOR, PATCH = range(3)


class Bound(NamedTuple):
    """``step`` is the smallest upgrade that may break us. ``uses`` has the names, by file."""

    distribution: str
    library: str
    step: int
    uses: dict[str, str]
    why: str


BOUNDS = (
    Bound(
        "oned",
        "aiohttp",
        PATCH,
        {
            "net/http.py": "_kwargs _max_msg_queue_size _msg_queue_resume_size _messages"
            " _prepare_hook _request_count _upgraded",
            "node/transport/sockets.py": "_data_received_cb",
        },
        "It has no public way to limit a connection's memory, to answer a half-closed one, to add"
        " a header without an Application, or to free a closed WebSocket. These names have changed"
        " in a patch release.",
    ),
    Bound(
        "oned",
        "pymysql",
        MINOR,
        {"storage/mysql.py": "_secure _sock _write_timeout"},
        "It has no public way to interrupt a query, tune keepalive, shorten a timeout, or trust a"
        " Unix socket that it is given.",
    ),
    Bound(
        "oned",
        "lxml",
        MAJOR,
        {"*": "_Element"},
        "This is the documented class of elements, and its only name in the type stubs.",
    ),
    Bound(
        "oned",
        "pyasn1",
        MINOR,
        {},
        "ldap3 imports its deprecated tagMap and typeMap, and sets no upper bound itself.",
    ),
    Bound(
        "operator",
        "kubernetes",
        MAJOR,
        {"kube/*": "_request_timeout"},
        "Only this keyword sets a request's timeout. Each major version is generated afresh.",
    ),
)


@pytest.mark.filterwarnings("ignore:(tag|type)Map is deprecated")  # It imports ldap3.
@pytest.mark.parametrize("source", ["oned/src/oned", "operator/src/onezone_operator"])
def test_exactly_the_listed_private_names_are_used(source):
    listed = {
        (pattern, name)
        for bound in BOUNDS
        if source.startswith(bound.distribution)
        for pattern, names in bound.uses.items()
        for name in names.split()
    }
    used = set()
    for path in (ROOT / source).rglob("*.py"):
        file = path.relative_to(ROOT / source).as_posix()
        for name in private_names.find(path.read_text()):
            entries = {entry for entry in listed if entry[1] == name and fnmatch(file, entry[0])}
            used |= entries or {(file, name)}
    assert sorted(used - listed) == [], "use a public name, or bound the library and list it here"
    assert sorted(listed - used) == [], "no longer used"


@pytest.mark.parametrize("bound", BOUNDS, ids=lambda bound: bound.library)
def test_the_requirement_excludes_upgrades_that_may_break_us(bound):
    lock = (ROOT / "requirements" / f"{bound.distribution}.txt").read_text()
    locked = Version(re.search(rf"^{bound.library}==(\S+)", lock, re.MULTILINE)[1])
    numbers = (locked.major, locked.minor, locked.micro)
    upgrade = ".".join(map(str, (*numbers[: bound.step], numbers[bound.step] + 1)))
    allowed = newest.read_bounds(bound.distribution).get(bound.library)
    assert allowed, bound.why
    assert locked in allowed
    assert upgrade not in allowed, bound.why


def test_every_upper_bound_has_a_reason():
    bounded = {
        (name, library) for name in newest.DISTRIBUTIONS for library in newest.read_bounds(name)
    }
    assert bounded == {(bound.distribution, bound.library) for bound in BOUNDS}


@pytest.mark.parametrize("bound", [it for it in BOUNDS if it.uses], ids=lambda it: it.library)
def test_the_installed_library_still_has_the_names(bound):
    """Assigning to an attribute that was renamed would have no effect, and raise no error."""
    files = [file for file in metadata.files(bound.library) if file.suffix in (".py", ".pyx")]
    for name in " ".join(bound.uses.values()).split():
        assert any(re.search(rf"\b{name}\b", file.read_text()) for file in files), name


def test_ldap3_can_be_imported_with_the_installed_pyasn1():
    assert import_module("oned.api.logins.ldap.client").ldap3.Connection


@pytest.mark.parametrize(
    ("source", "name"),
    [
        ("import kopf._core.actions", "_core"),
        ("from click._compat import WIN", "_compat"),
        ("from ssl import _ASN1Object as Oid", "_ASN1Object"),
        ("import sys\nclass A:\n def _getframe(self): sys._getframe()", "_getframe"),
        ("connection._sock = None", "_sock"),
        ("getattr(connection, '_sock', None)", "_sock"),
        ("vars(connection)['_sock']", "_sock"),
        ("namespace['_create_fn']", "_create_fn"),
        ("call(_preload_content=False)", "_preload_content"),
        ("import queue\nclass A(queue.Queue[int]):\n def _put(self): ...", "_put"),
        ("from asyncio import Lock\nclass A(Lock):\n def f(self): self._locked = 1", "_locked"),
        ("import queue\nclass A(queue.Queue): ...\nclass B(A):\n _get = None", "_get"),
        ("from oned.net import http\nclass A(http.Handler):\n def f(self): self._loop", "_loop"),
    ],
)
def test_a_private_name_is_found(source, name):
    assert private_names.find(source) == {name}


def test_our_own_and_documented_names_are_ignored():
    source = "import queue\nclass A(queue.Queue):\n def f(self, b): self._own = b._own._replace()"
    assert private_names.find(source) == set()
