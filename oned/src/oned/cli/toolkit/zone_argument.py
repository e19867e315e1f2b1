"""The argument ``[<zoneid>]``, which may be left out where only one zone can be meant."""

from collections.abc import Callable, Mapping
from typing import Any

import click

from oned.cli.command import argument
from oned.cli.toolkit.resource import ZONE, CommandError
lazy from oned.cli.toolkit import zones
lazy from oned.cli.toolkit.session import Session

Rule = Callable[[Mapping[str, Any]], bool]
"""Decides something from the values of a command's arguments and options."""

_WAS_SHIFTED = "oned.zone_was_shifted"
"""The key in ``click.Context.meta`` which says that the zone's word went to the next argument."""


def always(_given: Mapping[str, Any]) -> bool:
    return True


def never(_given: Mapping[str, Any]) -> bool:
    return False


class ZoneArgument(click.Argument):
    """A zone's ID or name, which ``connected`` fills in if the user has left it out.

    A word that could be the zone or the next argument is never taken as the next argument. So a
    script whose last variable is empty, as in ``server-del 0 $ID``, still fails.

    Attributes:
        is_harmless: whether the zone that answers is the default in a federation too.
    """

    def __init__(self, *args: Any, is_harmless: Rule, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.is_harmless = is_harmless

    def handle_parse_result(
        self, ctx: click.Context, opts: Any, args: list[str]
    ) -> tuple[Any, list[str]]:
        """Pass this argument's word on to the next one, if that is required and has none."""
        following = self._following(ctx)
        if following and following.required and not isinstance(opts[following.name], str):
            opts[self.name], opts[following.name] = opts[following.name], opts[self.name]
            ctx.meta[_WAS_SHIFTED] = True
        return super().handle_parse_result(ctx, opts, args)

    def filled(self, ctx: click.Context, session: Session, given: dict[str, Any]) -> dict[str, Any]:
        """Return the command's values ``given``, with the zone's ID if that was left out.

        Raises:
            CommandError: several zones can be meant, or a word can be the zone or what follows it.
        """
        word = given[self.name]
        following = self._following(ctx)
        if word is not None:
            is_alone = following is not None and given[following.name] is None
            if not (following and is_alone) or word.isdecimal() or _is_zone(session, word):
                return given
            given = given | {following.name: word}
        zone = _default(session, is_harmless=self.is_harmless(given))
        if following and ctx.meta.get(_WAS_SHIFTED):
            word = given[following.name]
            if _is_zone(session, word):
                raise CommandError(
                    f'"{word}" can be the zone or the {following.metavar}. Give both: the'
                    f" zone, which is {zone} here, and then the {following.metavar}."
                )
        return given | {self.name: str(zone)}

    def _following(self, ctx: click.Context) -> click.Argument | None:
        """Return the command's next argument, or None if this is the last."""
        arguments = [param for param in ctx.command.params if isinstance(param, click.Argument)]
        return next(iter(arguments[arguments.index(self) + 1 :]), None)


def zone_argument(
    name: str = "zoneid", *, metavar: str = "zoneid", is_harmless: Rule = never
) -> Callable[..., Any]:
    """Return a decorator that adds a ``ZoneArgument``. The command never receives None for it."""
    return argument(
        name, required=False, metavar=metavar, cls=ZoneArgument, is_harmless=is_harmless
    )


def _listed(session: Session) -> dict[str, str]:
    """Fetch the names of the zones that the user may see, by ID."""
    return {zone.findtext("ID", ""): zone.findtext("NAME", "") for zone in session.pool(ZONE)}


def _is_zone(session: Session, word: str) -> bool:
    """Return True if ``word`` is the ID or the name of a zone."""
    listed = _listed(session)
    return word in listed.values() or (word.isdecimal() and str(int(word)) in listed)


def _default(session: Session, *, is_harmless: bool) -> int:
    """Return the ID of the zone that answers. Raise ``CommandError`` if another can be meant."""
    own = zones.answering(session)
    if own is None or is_harmless or session.is_directed:
        return own or 0
    listed = _listed(session)
    if listed.keys() <= {str(own)}:
        return own
    choices = ", ".join(f"{oid} ({listed[oid]})" for oid in sorted(listed, key=int))
    raise CommandError(
        f"This federation has several zones, so give the zone's ID: {choices}. Your commands"
        f" currently go to zone {own}."
    )
