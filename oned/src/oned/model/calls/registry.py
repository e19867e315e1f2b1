"""Declarations of API methods: name, parameters, handler, and the server that runs it.

Each resource's module registers its methods here; ``oned.api.dispatcher`` reads the
declaration and knows no method by name. Introspection is answered from the same declarations.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from enum import Enum
from typing import Any, Final

from oned.model.calls.failures import wrong_parameter
from oned.model.calls.values import Answer, Fault, FaultCode, Int64, Unsupported, Value
from oned.model.tables.levels import FLOOR

type Handler = Callable[..., Any]
"""``def handler(call, *parameters)``; parameters come typed and complete.

It returns an ``Answer``. A read may instead return a ``lists.Listing``, which is streamed.
"""


class Type(Enum):
    """Type of a parameter, with its name in introspection."""

    STRING = "string"
    INT = "int"
    LONG = "i8"
    BOOLEAN = "boolean"
    INTEGERS = "array"


class _Required:
    __slots__ = ()


REQUIRED: Final = _Required()

LENGTH_MAX = 8192
"""Characters of a string, unless its parameter declares another limit."""

WHOLE_REQUEST = 2 * 2**20
"""The limit of a parameter that may fill its request."""

WITHHELD = "(withheld from events)"
"""Replaces a value on the event port. A template with this text would overwrite the real value."""


@dataclass(frozen=True, slots=True)
class Parameter:
    """One parameter after the session; only trailing ones have a default.

    Attributes:
        is_template: the handler gets a ``TemplateArgument``. Only for methods that write.
        most: characters of a string. The codec limits all arrays alike.
        form: what a valid string looks like, if any other may be a misplaced secret. The handler
            does the refusing.
    """

    name: str
    type: Type
    default: Any = REQUIRED
    secret: bool = False
    is_template: bool = False
    most: int = LENGTH_MAX
    form: re.Pattern[str] | None = None

    @property
    def is_required(self) -> bool:
        return self.default is REQUIRED

    def hides(self, value: object) -> bool:
        """Return True if ``value`` must stay out of logs, audit records and events."""
        if self.secret or not isinstance(value, str):
            return self.secret
        return self.type is not Type.STRING or bool(self.form and not self.form.fullmatch(value))


def string(name: str, *, secret: bool = False, most: int = LENGTH_MAX) -> Parameter:
    """Declare a string parameter of up to ``most`` characters. A ``secret`` one is not logged."""
    return Parameter(name, Type.STRING, secret=secret, most=most)


def template(name: str, *, secret: bool = False, most: int = WHOLE_REQUEST) -> Parameter:
    """Declare a string parameter that the handler receives parsed, as a ``TemplateArgument``."""
    return Parameter(name, Type.STRING, secret=secret, is_template=True, most=most)


def integer(name: str) -> Parameter:
    """Declare a required integer parameter."""
    return Parameter(name, Type.INT)


def boolean(name: str) -> Parameter:
    """Declare a required boolean parameter."""
    return Parameter(name, Type.BOOLEAN)


def long(name: str) -> Parameter:
    """Declare a required 64-bit integer parameter."""
    return Parameter(name, Type.LONG)


class Where(Enum):
    """Which server executes a method."""

    ANYWHERE = "any server, from its own database"
    LEADER = "the leader, a follower forwards"


@dataclass(frozen=True, slots=True)
class Method:
    """One method.

    Attributes:
        handler: the function that implements it.
        parameters: those after the session.
        where: which server executes it.
        writes: whether it can change anything; a forwarded write whose answer is lost has an
            unknown outcome.
        linearizable: whether a leader makes sure that it still leads before it reads.
            ``raftstatus`` does not: it must answer when there is no quorum.
        when_disabled: allowed while the zone is disabled.
        rights: the required rights, as a refusal names them. Handlers do the checking; a test
            verifies that both agree.
        level: the minimum zone level, see ``oned.model.tables.levels``.
        help: one sentence.
        at_master: it writes shared rows, so a slave zone forwards it to the master.
        prepare: checks the slave's own objects before that, and changes nothing. The master's
            handler gets its answer as ``prepared``.
    """

    name: str
    handler: Handler
    parameters: tuple[Parameter, ...]
    where: Where
    writes: bool
    linearizable: bool
    when_disabled: bool
    rights: tuple[str, ...]
    level: int
    help: str
    at_master: bool = False
    prepare: Handler | None = None

    @classmethod
    def internal(cls, name: str, handler: Handler) -> Method:
        """Create an unregistered write method, for a change that the server makes on its own."""
        return cls(
            name,
            handler,
            (),
            Where.LEADER,
            writes=True,
            linearizable=False,
            when_disabled=True,
            rights=(),
            level=FLOOR,
            help="",
        )

    def bind(self, values: Sequence[Value]) -> list[Any]:
        """Validate the values after the session string, and return them with defaults added.

        Extra parameters are ignored, as in OpenNebula.

        Raises:
            Fault: TYPE, when one is missing or of the wrong type.
            Failure: one is longer than its limit.
        """
        bound = []
        for position, parameter in enumerate(self.parameters):
            if position < len(values):
                value = values[position]
                is_int = type(value) is int and parameter.type is Type.INT
                bound.append(value if is_int else _typed(parameter, position + 1, value))
            elif parameter.is_required:
                raise Fault(
                    FaultCode.TYPE,
                    f"Not enough parameters: {self.name} lacks parameter {position + 1},"
                    f" {parameter.name}",
                )
            else:
                bound.append(parameter.default)
        return bound

    def loggable(self, values: Sequence[Value], length: int) -> list[object]:
        """Return the arguments for a log: secret and extra ones masked, long strings cut."""
        shown: list[object] = []
        for position, value in enumerate(values):
            is_known = position < len(self.parameters)
            if not is_known or self.parameters[position].hides(value):
                shown.append("****")
            else:
                shown.append(value[:length] if isinstance(value, str) else value)
        return shown

    @property
    def signatures(self) -> list[list[str]]:
        """The XML-RPC signatures, one for each allowed number of arguments.

        Each lists the type names of the result, the session and the parameters.
        """
        required = sum(parameter.is_required for parameter in self.parameters)
        types = [parameter.type.value for parameter in self.parameters]
        return [["array", "string", *types[:count]] for count in range(required, len(types) + 1)]


def _typed(parameter: Parameter, position: int, value: Value) -> Any:
    """Validate an argument, and return it unchanged. ``position`` is for the error message.

    Raises:
        Fault: the type is wrong.
        Failure: the string is too long, or is a template from an event.
    """
    match parameter.type:
        case Type.STRING:
            valid = isinstance(value, str)
        case Type.INT:
            valid = type(value) is int
        case Type.LONG:
            valid = type(value) in (int, Int64)
        case Type.BOOLEAN:
            valid = isinstance(value, bool)
        case Type.INTEGERS:
            valid = isinstance(value, tuple) and all(type(item) is int for item in value)
    if not valid:
        raise Fault(
            FaultCode.TYPE,
            f"Parameter that is supposed to be {_SUPPOSED[parameter.type]} is not: parameter"
            f" {position}, {parameter.name}, is {_kind(value)}",
        )
    if isinstance(value, str) and len(value) > parameter.most:
        raise wrong_parameter(
            f"Parameter {position}, {parameter.name}, has {parameter.most} characters at most",
            attribute=parameter.name,
            reason=f"Use at most {parameter.most} characters",
        )
    if parameter.is_template and WITHHELD in str(value):
        raise wrong_parameter(
            f"Nothing was changed: the template has {WITHHELD} in place of a value, so it was"
            " taken from an event. Read the object again (in Sunstone, reload the page)",
            attribute=parameter.name,
            reason=f"Replace {WITHHELD} by the real value",
        )
    return value


_SUPPOSED = {
    Type.STRING: "a string",
    Type.INT: "integer",
    Type.LONG: "64-bit integer",
    Type.BOOLEAN: "boolean",
    Type.INTEGERS: "an array",
}
"""Type names in the messages of OpenNebula's XML-RPC library."""


def _kind(value: Value) -> str:
    """Return the name of a value's XML-RPC type, for an error message."""
    match value:
        case Unsupported():
            return value.type
        case bool():
            return "boolean"
        case Int64():
            return "i8"
        case int():
            return "int"
        case str():
            return "string"
        case _:
            return "another array"


class Registry:
    """All methods of this server by name."""

    def __init__(self) -> None:
        self._methods: dict[str, Method] = {}
        self._level = FLOOR

    @contextmanager
    def since(self, level: int) -> Iterator[None]:
        """Require this zone level for the methods declared inside the block."""
        self._level, before = max(level, self._level), self._level
        yield
        self._level = before

    def read(
        self,
        name: str,
        handler: Handler,
        *parameters: Parameter,
        where: Where = Where.ANYWHERE,
        linearizable: bool = True,
        when_disabled: bool = True,
        rights: tuple[str, ...] = (),
        summary: str = "",
    ) -> None:
        """Register a read-only API method.

        ``where`` says which server runs it. With ``linearizable``, a leader first confirms that it
        still leads. ``when_disabled`` allows it in a disabled zone. ``rights`` only documents the
        required rights: the handler checks them.
        """
        self._add(
            Method(
                name,
                handler,
                parameters,
                where,
                writes=False,
                linearizable=linearizable,
                when_disabled=when_disabled,
                rights=rights,
                level=self._level,
                help=summary,
            )
        )

    def write(
        self,
        name: str,
        handler: Handler,
        *parameters: Parameter,
        when_disabled: bool = False,
        at_master: bool = False,
        prepare: Handler | None = None,
        rights: tuple[str, ...] = (),
        summary: str = "",
    ) -> None:
        """Register an API method that changes something, and so runs on the leader.

        ``when_disabled`` allows it in a disabled zone. With ``at_master``, a federation's slave
        zone forwards it to the master, after checking its own objects with ``prepare``. ``rights``
        only documents the required rights: the handler checks them.
        """
        self._add(
            Method(
                name,
                handler,
                parameters,
                Where.LEADER,
                writes=True,
                linearizable=False,
                when_disabled=when_disabled,
                rights=rights,
                level=self._level,
                help=summary,
                at_master=at_master,
                prepare=prepare,
            )
        )

    def _add(self, method: Method) -> None:
        """Register a method.

        Assert that its name is new, and that optional parameters come last.
        """
        assert method.name not in self._methods, method.name
        optional = [not parameter.is_required for parameter in method.parameters]
        assert optional == sorted(optional), f"{method.name}: only trailing ones have defaults"
        self._methods[method.name] = method

    def get(self, name: str) -> Method:
        """The method called ``name``.

        Raises:
            Fault: NO_SUCH_METHOD.
        """
        method = self._methods.get(name)
        if method is None:
            raise Fault(FaultCode.NO_SUCH_METHOD, f"Method '{name}' not defined")
        return method

    def names(self) -> list[str]:
        """Return the sorted names of all methods, including the ``system.*`` ones."""
        return sorted([*self._methods, *INTROSPECTION])

    def introspect(self, name: str, values: Sequence[Value]) -> Answer:
        """Answer ``system.listMethods``, ``system.methodHelp`` or ``system.methodSignature``.

        These methods take no session.

        Raises:
            Fault: ``values`` are wrong, or name an unknown method.
        """
        if name == "system.listMethods":
            return self.names()
        if len(values) != 1 or not isinstance(values[0], str):
            raise Fault(FaultCode.TYPE, f"{name} takes the name of a method")
        target = values[0]
        if name == "system.methodHelp":
            return INTROSPECTION.get(target) or self.get(target).help or target
        if target == MULTICALL:
            return [["array", "array"]]
        if target in INTROSPECTION:
            listing = target == "system.listMethods"
            return [["array"]] if listing else [["array", "string"]]
        return self.get(target).signatures


MULTICALL = "system.multicall"

INTROSPECTION = {
    MULTICALL: "Run several calls in order, each with its own session and result",
    "system.listMethods": "Names of all methods",
    "system.methodHelp": "What a method does, in a sentence",
    "system.methodSignature": "Types of a method's result and parameters",
}
"""Methods that OpenNebula's XML-RPC library brings, with their help."""
