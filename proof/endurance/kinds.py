"""The kinds of objects that tenants work on: the calls for each, and how to read its list.

They build on the cloud of ``oned demo``. A *mark* is the visible trace of one change to an object.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, ClassVar

from lxml import etree
from lxml.etree import _Element as Element

from oned.cli.server.local_cloud import id_of, state_of
from oned.model.vm_states import State
from oned.resources.images.model import State as ImageState
from proof.endurance.ledger import VM

Call = tuple[Any, ...]
"""A method's name without ``one.``, and its arguments."""

DEMO_ID = 0
"""The ID of the demo's template, image and network."""
RESERVABLE_ID = 1
"""A network without VMs, so that no restored reservation has the address of a later VM."""

_OWN = (-3, -1, -1)
"""The filter of a list for all objects of the caller."""

_DEMO_DATASTORE = 100
_APPEND = 1
_POWERED_OFF = "OFF"


@dataclass(frozen=True, slots=True)
class Item:
    """One object in a list.

    Attributes:
        is_busy: it is not in a state in which a successful operation would leave it.
        is_ending: its deletion has begun.
    """

    name: str
    oid: int = -1
    marks: tuple[str, ...] = ()
    is_busy: bool = False
    is_ending: bool = False


class Kind:
    """Builds one user's calls for one kind of object.

    Attributes:
        population: the most objects that the user keeps.
        marks: the changes that each object can get, in their order.
    """

    noun: ClassVar[str]
    population: ClassVar[int] = 4
    marks: ClassVar[tuple[str, ...]] = ("FIRST", "SECOND")

    def __init__(self, user: str) -> None:
        self.user = user

    def listing(self) -> Call:
        return (f"{self.noun}pool.info", *_OWN)

    def creation(self, name: str) -> Call:
        raise NotImplementedError

    def change(self, item: Item, mark: str) -> Call:
        return (f"{self.noun}.update", item.oid, f"{mark} = yes", _APPEND)

    def deletion(self, item: Item) -> Call:
        return (f"{self.noun}.delete", item.oid)

    def parse(self, answer: str) -> Iterator[Item]:
        """Yield the objects in the answer to ``listing``."""
        for element in etree.fromstring(answer):
            marks = tuple(mark for mark in self.marks if self._has_mark(element, mark))
            yield Item(element.findtext("NAME", ""), id_of(element), marks, *self._state(element))

    def _has_mark(self, element: Element, mark: str) -> bool:
        return element.find(f"*/{mark}") is not None

    def _state(self, _element: Element, /) -> tuple[bool, bool]:
        """Return whether an object is busy, and whether it is ending."""
        return False, False


class Vms(Kind):
    noun = VM
    population = 6
    marks = ("FIRST", _POWERED_OFF)

    def listing(self) -> Call:
        return ("vmpool.infoextended", *_OWN, -1)

    def creation(self, name: str) -> Call:
        return ("template.instantiate", DEMO_ID, name)

    def change(self, item: Item, mark: str) -> Call:
        if mark == _POWERED_OFF:
            return ("vm.action", "poweroff", item.oid)
        return super().change(item, mark)

    def deletion(self, item: Item) -> Call:
        return ("vm.action", "terminate-hard", item.oid)

    def _has_mark(self, element: Element, mark: str) -> bool:
        if mark == _POWERED_OFF:
            return state_of(element) in (State.SHUTDOWN_POWEROFF, State.POWEROFF)
        return super()._has_mark(element, mark)

    def _state(self, element: Element, /) -> tuple[bool, bool]:
        state = state_of(element)
        return state not in (State.RUNNING, State.POWEROFF), state in (State.SHUTDOWN, State.EPILOG)


class Images(Kind):
    noun = "image"

    def creation(self, name: str) -> Call:
        return ("image.allocate", f"NAME = {name}\nTYPE = DATABLOCK\nSIZE = 16", _DEMO_DATASTORE)

    def _state(self, element: Element, /) -> tuple[bool, bool]:
        state = int(element.findtext("STATE", ""))
        return state != ImageState.READY, state == ImageState.DELETE


class Networks(Kind):
    noun = "vn"

    def creation(self, name: str) -> Call:
        return ("vn.reserve", RESERVABLE_ID, f"NAME = {name}\nSIZE = 2")


class Templates(Kind):
    noun = "template"

    def creation(self, name: str) -> Call:
        return ("template.allocate", f"NAME = {name}\nCPU = 1\nMEMORY = 64")


class Tokens(Kind):
    """Login tokens that never expire. A token's name is its secret."""

    noun = "token"
    population = 3
    marks = ()

    def listing(self) -> Call:
        return ("user.info", -1)

    def creation(self, name: str) -> Call:
        return ("user.login", self.user, name, -1)

    def deletion(self, item: Item) -> Call:
        return ("user.login", self.user, item.name, 0)

    def parse(self, answer: str) -> Iterator[Item]:
        for token in etree.fromstring(answer).iterfind("LOGIN_TOKEN[EXPIRATION_TIME='-1']"):
            yield Item(token.findtext("TOKEN", ""))


KINDS = (Vms, Images, Networks, Templates, Tokens)
