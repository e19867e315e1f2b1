"""The base class and decorator with which VM operations, such as a poweroff, are declared.

Each step of an operation sends one order to a host. The step's handler gets the result, and returns
a ``Next``: another step, or an outcome such as ``COMMIT``. A hidden operation does not show in the
VM's state, and does not block others. ``Run`` gives access to the VM, and ``engine`` calls the
methods of ``Operation``.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Any, ClassVar

from msgspec import Struct

from oned.agent.protocol import Work
from oned.model.calls.call import Call
from oned.model.tables.levels import FLOOR
from oned.model.vm_states import State
from oned.resources.vms.lifecycle.placements import Role
from oned.resources.vms.lifecycle.run import COMMAND_SECONDS, Run, Timeout

COPY_SECONDS = Timeout.COPY


type Shown = State | Mapping[State, State] | None
"""A state, or one for each state that the operation began in. None keeps the current one."""


class Outcome(Enum):
    """The ways to continue other than with a step."""

    COMMIT = auto()
    ABORT = auto()
    FAIL = auto()
    """Park in the step's failure state until an administrator recovers the VM."""
    INSPECT = auto()
    """Cancel the step's order, and give its handler the host's findings and the verdict."""


COMMIT = Outcome.COMMIT
ABORT = Outcome.ABORT
FAIL = Outcome.FAIL


@dataclass(frozen=True)
class Kind:
    """The fixed facts of an operation.

    Attributes:
        ends_in: the states that it can end in, besides the one that it began in.
        actions: its names in ``one.vm.action``, each with its arguments.
        level: the first zone level that has it.
        replaces: the kinds of open operations whose order it cancels.
        is_hidden: clients cannot tell from the state that it is open. Other operations may begin
            meanwhile, and wait for its order unless they replace it.
        checks_quota: it is refused if its beginning exceeds a quota.
        refusal: what other calls are told meanwhile, if the VM's state would not explain it.
    """

    name: str
    begins_in: tuple[State, ...]
    ends_in: tuple[State, ...] = ()
    actions: Mapping[str, Mapping[str, object]] = field(default_factory=dict)
    level: int = FLOOR
    replaces: tuple[str, ...] = ()
    is_hidden: bool = False
    checks_quota: bool = True
    refusal: str = ""


@dataclass
class Step:
    """One order of an operation: see ``step``."""

    work: Callable[[Any, Run], Work]
    state: Shown
    on: Role | Callable[[Any], Role]
    seconds: int | Callable[[Call], int]
    fails_to: Shown
    handler: str = ""

    @property
    def name(self) -> str:
        """The name of the step's method, under which the step is stored."""
        return self.work.__name__

    @property
    def summary(self) -> str:
        """The docstring of the step's method, for the life cycle reference."""
        return self.work.__doc__ or ""

    def result[F: Callable[..., Any]](self, handler: F) -> F:
        """Register the decorated method as the handler of this step's result, and return it."""
        self.handler = handler.__name__
        return handler

    def shown_as(self, state: Shown, *, fails_to: Shown = None) -> Step:
        """Return a copy of this step with other VM states, for a subclass that inherits it.

        The VM is in ``state`` while the step runs, and in ``fails_to`` after it fails. None leaves
        the VM's state unchanged.
        """
        return replace(self, state=state, fails_to=fails_to)


type Next = Step | Outcome


def step(
    state: Shown,
    *,
    on: Role | Callable[[Any], Role] = Role.HOME,
    seconds: int | Callable[[Call], int] = COMMAND_SECONDS,
    fails_to: Shown = None,
) -> Callable[[Callable[[Any, Run], Work]], Step]:
    """Return a decorator that turns a method into a ``Step``.

    The method returns what the host must do.

    Args:
        state: the VM's state while the order is open. None keeps the current one.
        on: which of the VM's hosts gets the order, by default its current one; or a function of the
            operation that returns this role.
        seconds: the order's timeout.
        fails_to: the VM's state if the handler returns ``FAIL``.
    """
    return lambda work: Step(work, state, on, seconds, fails_to)


KINDS: dict[str, type[Operation]] = {}
"""Every kind of operation, by name."""


class Operation(Struct):
    """The base of all operations. Their fields are stored as JSON after every decision.

    Only ``begin``, ``recover`` and ``retry`` may raise ``Failure``: a result cannot be refused.
    Quotas and host capacity follow changes of the VM automatically.
    """

    KIND: ClassVar[Kind]
    STEPS: ClassVar[dict[str, Step]]

    def __init_subclass__(cls) -> None:
        """Collect the class's steps in ``STEPS``, and register it in ``KINDS`` if it sets
        ``KIND``.
        """
        members = {
            name: member for base in reversed(cls.__mro__) for name, member in vars(base).items()
        }
        cls.STEPS = {name: member for name, member in members.items() if isinstance(member, Step)}
        if "KIND" in vars(cls):
            former = KINDS.setdefault(cls.KIND.name, cls)
            assert former is cls, f"{former.__name__} has the kind {cls.KIND.name} too"

    def may_begin(self, run: Run) -> bool:
        """Whether the VM's state and its open operation allow this one."""
        return run.state in self.KIND.begins_in and (
            is_idle(run) or run.current.kind in self.KIND.replaces
        )

    def begin(self, run: Run, /) -> Next:
        """Validate the request, reserve its resources, and return the first step or an outcome.

        Raise ``Failure`` to refuse it. Each subclass implements this.
        """
        raise NotImplementedError

    def commit(self, run: Run, /) -> State:
        """Apply the changes of a successful operation, and return the VM's next state.

        By default, change nothing, and return the state in which the operation began.
        """
        return run.began_in

    def abort(self, run: Run, /) -> State:
        """Undo the operation's reservations, and return the VM's next state.

        By default, change nothing, and return the state in which the operation began.
        """
        return run.began_in

    def goal(self, _run: Run, /) -> State | None:
        """Return the state that ``commit`` must give to count as a success; None for any."""
        return None

    def afterwards(self, _outcome: Outcome, /) -> Operation | None:
        """Return a hidden clean-up operation to start after this one. The default is None."""
        return None

    def yields_to(self, _run: Run, _other: Operation, /) -> bool:
        """Return True if this operation may be ended early to let the other begin; False by
        default.
        """
        return False

    def give_way(self, _run: Run, _other: Operation, /) -> Next:
        """Prepare to end early for the other operation, and return ``COMMIT`` or ``ABORT``.

        Only subclasses whose ``yields_to`` can return True implement this.
        """
        raise NotImplementedError

    def recover(self, run: Run, /, *, success: bool) -> Next:
        """Return how to continue after ``onevm recover --success`` or ``--failure``.

        By default, store ``success`` in ``run.verdict``, and return ``INSPECT``. The engine then
        replaces the step's order with one that asks the host whether the guest runs.
        """
        run.verdict = success
        return Outcome.INSPECT

    def retry(self, run: Run, /) -> Next:
        """Return how to continue after ``onevm recover --retry``: by default, repeat the step."""
        return self.STEPS[run.step]

    def abandon(self, run: Run, /) -> None:
        """Undo the reservations after another operation has taken the VM off its hosts.

        Does nothing by default.
        """

    def wants_guest(self, run: Run, /) -> bool:
        """Return True if the guest should be booted after this operation, in case its host fails
        meanwhile.

        By default, that is so if the operation began in RUNNING or UNKNOWN.
        """
        return run.began_in in (State.RUNNING, State.UNKNOWN)

    def may_change_host(self, _run: Run, /) -> bool:
        """Whether another host can repeat the current step from the shared storage alone."""
        return True

    def redirect(self, _run: Run, _fenced: set[Role], _is_portable: bool, /) -> Next | None:
        """Return the step or outcome with which to continue after some of the VM's hosts were
        forced off.

        ``_fenced`` has their roles, such as a migration's source or target. ``_is_portable`` is
        True if another host can take over the VM's files. The default returns None, which means to
        wait for those hosts.
        """
        return None


def is_idle(run: Run) -> bool:
    """Whether the VM has no open operation that keeps others from beginning."""
    return run.open is None or KINDS[run.open.kind].KIND.is_hidden


def create(kind: str, **arguments: object) -> Operation:
    """Create an operation by the name of its kind."""
    return KINDS[kind](**arguments)
