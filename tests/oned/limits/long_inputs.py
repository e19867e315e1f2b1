"""Finds each string, list and attribute that a method declares, and makes it long.

A method's example is a call that succeeds. Its strings come from the method's parameters, and its
attributes from the schemas against which the example is checked.
"""

import shlex
import sqlite3
import time
from contextlib import closing, suppress
from functools import cache
from itertools import zip_longest
from unittest.mock import patch

from oned.api.xmlrpc import LIMITS
from oned.base.errors import TemplateError
from oned.config import parse_config
from oned.model.calls.failures import Failure
from oned.model.calls.registry import Type
from oned.model.calls.slices import Paced
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common.lists import Listing, Stream
from oned.template import Template, Vector
from oned.template.schema import Repeated, Schema
from tests.oned.resources.support import observed_zone
from tests.oned.resources.support.decisions import METHODS, Known, new_call
from tests.oned.resources.support.method_effects import CHANGES, COMMON, CREATIONS, READS

OWN = "NOTE"
"""Stands for all attributes that no schema declares."""

SECONDS_MAX = 0.2
"""Twice the promise, since a busy machine slows a CPU down. Unlimited lists take seconds."""


@cache
def shapes(size):
    """Return texts of about this size: one word, and lists with the usual separators."""
    numbers = ",".join(map(str, range(1, size // 7)))
    return {
        "word": "a" * size,
        "digits": "1" * size,
        "numbers": numbers,
        **{repr(it): it * (size // len(it)) for it in ("1,", "a ", "a\n", "$NAME ", "/a", " ")},
    }


def takes_text(method):
    return any(it.type in (Type.STRING, Type.INTEGERS) for it in method.parameters)


def examples(more):
    """Return by method the calls that prepare the zone, and one that succeeds after them."""
    lines = [*CREATIONS.values(), *(it[0] for it in (*CHANGES, *READS))]
    for noun, creation in CREATIONS.items():
        for verb, words in (*((it, COMMON[it][0]) for it in ("update", "rename")), ("clone", "c")):
            if f"one.{noun}.{verb}" in METHODS.names():
                lines.append(f"{creation}; {noun}.{verb} NEW {words}")
    found = {}
    for before, _, last in (it.rpartition("; ") for it in (*more, *lines)):
        if takes_text(METHODS.get(f"one.{last.split()[0]}")):
            found.setdefault(last.split()[0], (before, last))
    return found


class Timed(Known):
    """Notes the most CPU time that a decision has taken without a pause."""

    longest = _started = 0.0

    def _pause(self):
        now = time.thread_time()
        self.longest, self._started = max(self.longest, now - self._started), now

    def result(self, call, _key, work, **_):
        """See ``Call.sliced``."""
        own = call.again()
        own.long_work = None
        for _ in (paced := Paced(work(own))):
            self._pause()
        return paced.result

    def __call__(self, caller, method, *arguments):
        call, declared = new_call(self, caller, method), METHODS.get(method)
        call.long_work, self._started = self, time.thread_time()
        try:
            answer = declared.handler(call, *arguments)
            if isinstance(answer, Listing):
                answer.show(self.rows(*answer.chosen.objects()))
            for _ in answer.parts() if isinstance(answer, Stream) else ():
                self._pause()
        finally:
            self._pause()
        self.write(call.changes)
        return answer

    def decide(self, decision, *arguments):
        self._started = time.thread_time()
        try:
            return super().decide(decision, *arguments)
        finally:
            self._pause()


class Example:
    """One call in a busy zone, which is put back before each variation."""

    def __init__(self, before, line):
        self.known = known = Timed()
        known.config = parse_config("FEDERATION = [ MODE = MASTER ]")
        self._zone = observed_zone.Zone(known)
        new = self._zone.type(before) if before else -1
        known._connection.commit()
        self._tables = known._connection.serialize()
        self.name, *words = shlex.split(line.replace("NEW", str(new)))
        self._parameters = METHODS.get(f"one.{self.name}").parameters
        pairs = zip_longest(self._parameters, words)
        self._arguments = [observed_zone.argument(*it) for it in pairs]
        self._paths = {(OWN,)}
        with patch.object(Schema, "_findings", self._noting(Schema._findings)):
            self._zone.call(self.name, *self._arguments)

    def _noting(self, findings):
        vectors = {it.name for text in self._templates() for it in text if text.vector(it.name)}

        def noted(schema, given, *more, **options):
            for start in [()] if isinstance(given, Template) else [(it,) for it in vectors]:
                self._paths.update(it for it in _paths(schema, start) if len(it) <= 2)
            return findings(schema, given, *more, **options)

        return noted

    def _templates(self):
        return [it.read() for it in self._arguments if isinstance(it, TemplateArgument)]

    def places(self):
        """Yield the position of each parameter that can be long, and an attribute's path in it."""
        for at, parameter in enumerate(self._parameters):
            if parameter.is_template:
                yield from ((at, path) for path in sorted(self._paths) if self._varies(path))
            elif parameter.type in (Type.STRING, Type.INTEGERS):
                yield at, ()

    def _varies(self, path):
        """All methods of VMs share one large schema. Most of them get only their own vector."""
        named = {OWN, *(it.name for text in self._templates() for it in text)}
        return len(self._paths) < 200 or self.name == "vm.allocate" or path[0] in named

    def values(self, at):
        """Return long values: those that fit into most objects, and those at the limit."""
        parameter = self._parameters[at]
        if parameter.type is Type.INTEGERS:
            return {"all": tuple(range(LIMITS.items)), "same": (1,) * LIMITS.items}
        if not parameter.is_template:
            return shapes(parameter.most)
        longest = shapes(parameter.most - 4096)
        return shapes(200_000) | {f"the most {it}": longest[it] for it in ("'1,'", "'a '")}

    def vary(self, at, path, value):
        """Call it with another value, and use the result."""
        self.known.close()  # SQLite may crash on a statement that was prepared for other tables.
        self.known._connection = sqlite3.connect(":memory:")
        self.known._connection.deserialize(self._tables)
        arguments, self.known.longest = [*self._arguments], 0.0
        arguments[at] = _with(arguments[at].read(), path, value) if path else value
        try:
            answer = self._zone.call(self.name, *arguments)
        except Failure, TemplateError:
            return
        noun, verb = self.name.split(".")
        oid = answer if verb in ("allocate", "clone") else self._arguments[0]
        uses = [f"{noun}.info {oid}"] if noun in CREATIONS and isinstance(oid, int) else []
        for line in (*uses, *[it.format(answer) for it in _USES.get(self.name, ())]):
            with suppress(Failure):
                self._zone.type(line)

    def close(self):
        self.known.close()


_USES = {
    "vm.allocate": ["vm.deploy {0} 1 no 0"],
    "template.allocate": ["template.instantiate {0} a", "template.info {0} yes"],
    "template.instantiate": ["vm.deploy {0} 1 no 0"],
    "vntemplate.allocate": ["vntemplate.instantiate {0} a 'AR=[TYPE=ETHER, SIZE=1]'"],
}
"""The calls that read what a method has stored, apart from ``info``."""


def _paths(schema, start):
    yield (*start, OWN)
    for name, field in schema.fields.items():
        each = field.each if isinstance(field, Repeated) else field
        yield from _paths(each, (*start, name)) if isinstance(each, Schema) else [(*start, name)]


_VALID = {
    "DISK": {"IMAGE_ID": "0"},
    "NIC": {"NETWORK_ID": "0"},
    "AR": {"TYPE": "ETHER", "SIZE": "1"},
    "GRAPHICS": {"TYPE": "VNC"},
    "ROLE": {"NAME": "a"},
    "RULE": {"PROTOCOL": "TCP", "RULE_TYPE": "INBOUND"},
    "SCHED_ACTION": {"ACTION": "reboot", "TIME": "2000000000", "REPEAT": "0", "DAYS": "1"},
}
"""The items without which a vector is refused before its others are read."""


def _with(template, path, value):
    name, *item = path
    if item:
        value = Vector({**(template.vector(name) or _VALID.get(name, {})), item[0]: value})
    template.set(name, value)
    return TemplateArgument(template)


def long_turns(before, line):
    """Yield the inputs with which a decision takes more CPU time than ``SECONDS_MAX``."""
    with closing(Example(before, line)) as example:
        for at, path in example.places():
            for shape, value in example.values(at).items():
                # Only what is slow each time is the input's doing.
                for _ in range(3):
                    example.vary(at, path, value)
                    if example.known.longest <= SECONDS_MAX:
                        break
                else:
                    where = "/".join(path) or f"parameter {at + 1}"
                    yield f"{where} with {shape}: {example.known.longest * 1000:.0f} ms"
                    break
