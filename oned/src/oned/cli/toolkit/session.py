"""One command's connection to the front-end. Loaded when a command runs, not for its help."""

import functools
import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any
from urllib.parse import urlencode

import click
from lxml import etree

from oned.cli.client import (
    ApiError,
    Client,
    ClientError,
    NoAnswerError,
    UnknownMethodError,
    UnreachableError,
)
from oned.cli.command import EXIT_ERROR, print_next_step
from oned.cli.failover import is_read
from oned.cli.terminal import echo
from oned.cli.toolkit.resource import ZONE, CommandError, Resource

RANGE = re.compile(r"(\d{1,18})\.\.(\d{1,18})")

MAXIMUM_IDS = 100_000
"""The most IDs in one list, so that a mistyped range cannot run for hours."""

_WHERE_MAX = 8192
"""The characters of filters that ``one.system.find`` takes."""


class Session:
    """One command's connection to the front-end.

    Credentials are looked up at the first call, so that usage errors are reported first.

    Attributes:
        is_directed: the command line names the server or the zone.
    """

    def __init__(
        self, connect: Callable[..., Client], *, verbose: bool = False, is_directed: bool = False
    ) -> None:
        """Create a session that calls ``connect`` for its client on first use.

        ``is_directed`` means that the command line names the server or the zone.
        """
        self._connect = connect
        self.verbose = verbose
        self.is_directed = is_directed
        self._can_find = True

    @functools.cached_property
    def client(self) -> Client:
        """The client, created on first use."""
        return self._connect()

    def of(self, name: str, password: str) -> Session:
        """Return a new session that logs in to the same front-end as the user ``name``.

        The current session need not have credentials.
        """
        connect = functools.partial(self._connect, name, password)
        return Session(connect, verbose=self.verbose)

    def within(self, seconds: float) -> Session:
        """Return a session with the same server and user, and a timeout of ``seconds``."""
        client = self.client.at(self.client.endpoint, timeout_seconds=seconds)
        client = replace(client, failover=self.client.failover)
        return Session(lambda: client, verbose=self.verbose)

    def call(self, method: str, *parameters: str | int | bool) -> Any:
        """Call an API method and return its result. Connection errors get advice for the user."""
        try:
            return self.client.call(method, *parameters)
        except UnreachableError as error:
            raise UnreachableError(
                f"{error}. Start oned there, or name another server with --endpoint or ONE_XMLRPC"
            ) from None
        except NoAnswerError as error:
            if is_read(method):
                raise
            raise NoAnswerError(
                f"{error}. Outcome unknown: check whether a change took effect before you retry"
            ) from None

    def document(self, method: str, *parameters: str | int | bool) -> etree._Element:
        """Call an API method that answers with XML, and return the parsed root element."""
        answer = self.call(method, *parameters)
        parser = etree.XMLParser(
            resolve_entities=False, no_network=True, strip_cdata=False, huge_tree=True
        )
        try:
            return etree.fromstring(str(answer).encode(), parser)
        except etree.XMLSyntaxError:
            raise ClientError(f"{method} did not answer with XML") from None

    def pool(self, resource: Resource, **wanted: Collection[str | int]) -> etree._Element:
        """Fetch the XML list of the objects of a kind that this user may see.

        Each keyword, such as ``NAME``, is a child element, which must have one of the given values.
        """
        defaults: list[Any] = [
            getattr(parameter, "default", parameter)
            for parameter in resource.program.pool_parameters
        ]
        pool = self.narrowed(resource.pool, defaults, wanted)
        for tag, values in wanted.items():
            texts = set(map(str, values))
            for element in pool.findall(resource.word):
                if element.findtext(tag) not in texts:
                    pool.remove(element)
        return pool

    def narrowed(
        self, method: str, parameters: Sequence[Any], wanted: Mapping[str, Collection[str | int]]
    ) -> etree._Element:
        """Fetch a list, and ask the server to leave out the objects that fail the list filters.

        The caller must filter too, since OpenNebula and earlier releases answer the entire list.
        ``parameters`` are those of ``method``. With ``wanted``, only the first may limit the list.
        """
        where = urlencode(wanted, doseq=True, errors="replace")
        if 0 < len(where) <= _WHERE_MAX and self._can_find:
            try:
                return self.document("one.system.find", method, where, *parameters[:1])
            except UnknownMethodError:
                self._can_find = False
        return self.document(method, *parameters)

    def identify(self, resource: Resource, text: str) -> int:
        """Return the ID of the object whose ID or name is ``text``. Only a name is looked up.

        Raises:
            CommandError: no object, or more than one, has that name.
        """
        if re.fullmatch(r"\d{1,9}", text):
            return int(text)
        matches = self.pool(resource, NAME=[text]).findall(resource.word)
        if not matches:
            raise CommandError(f"{resource.word} named {text} not found.\n{_unseen(resource)}")
        if len(matches) > 1:
            raise CommandError(f"There are multiple {resource.word}s with name {text}.")
        return int(matches[0].findtext("ID") or -1)

    def zone_id(self) -> int:
        """Ask the server for its zone's ID. The user needs the right to administer that zone."""
        return int(self.document("one.zone.raftstatus").findtext("ZONE_ID") or 0)

    def zone_endpoint(self, text: str) -> str:
        """Fetch the URL of the zone with this ID or name.

        Raises:
            CommandError: it has none.
        """
        zone = self.document("one.zone.info", self.identify(ZONE, text))
        if (endpoint := zone.findtext("TEMPLATE/ENDPOINT")) in (None, "", "-"):
            raise CommandError(f"Zone {zone.findtext('NAME')} has no ENDPOINT.")
        return str(endpoint)

    def identify_all(self, resource: Resource, text: str, *, many: bool = True) -> list[int]:
        """Resolve a comma-separated list of IDs, ranges (``1..5``) and names to unique IDs.

        Without ``many``, all of ``text`` is one ID or name.

        Raises:
            CommandError: a name or range is invalid, or the list is empty. No object is then
                processed.
        """
        if not many:
            return [self.identify(resource, text)]
        ids: list[int] = []
        for item in filter(None, (part.strip() for part in text.split(","))):
            span = RANGE.fullmatch(item)
            if span:
                first = int(span[1])
                last = int(span[2])
                if last < first:
                    raise CommandError(
                        f"The range {item} names no {resource.word}: it is reversed."
                    )
                if last - first >= MAXIMUM_IDS:
                    raise CommandError(f"The range {item} has more than {MAXIMUM_IDS} ids.")
                ids.extend(range(first, last + 1))
            else:
                ids.append(self.identify(resource, item))
        if not ids:
            raise CommandError(f'"{text}" names no {resource.word}.')
        return list(dict.fromkeys(ids))

    def act(
        self,
        resource: Resource,
        ids: int | Iterable[int],
        message: str,
        action: Callable[[int], object],
    ) -> None:
        """Call ``action`` with each ID. With ``-v``, print ``message`` after each success.

        If the API refuses one of several objects, the error is printed and the others are still
        processed. The command then exits with an error code.
        """
        numbers = [ids] if isinstance(ids, int) else list(ids)
        refusal = None
        for number in numbers:
            try:
                action(number)
            except ApiError as error:
                if len(numbers) == 1:
                    raise
                echo(str(error), err=True)
                refusal = error
                continue
            if self.verbose:
                echo(f"{resource.word} {number}: {message}")
        if refusal:
            print_next_step(refusal)
            raise click.exceptions.Exit(EXIT_ERROR)


def _unseen(resource: Resource) -> str:
    """Return advice for a name that is not in the caller's list of objects."""
    advice = f"Check the name with 'one{resource.noun} list', which has only what you may see."
    if resource.noun == "vm":
        return f"{advice} For a terminated VM, give its ID."
    if "USER" in (column.name for column in resource.program.columns):
        return f"{advice} If it is another user's, ask them to share it."
    return advice
