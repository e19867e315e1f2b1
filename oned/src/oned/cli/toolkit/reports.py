"""Options and filters of the commands that report on a period."""

import re
import time
from datetime import datetime
from typing import Any

import click
lazy from lxml.etree import _Element

from oned.cli.declare.values import number
from oned.cli.toolkit.resource import Resource
lazy from oned.cli.toolkit.session import Session

NO_LIMIT = -1

_ALL = -2
_DAYS = ("%m/%d/%Y", "%Y/%m/%d", "%Y-%m-%d", "%m/%d/%y")
_HOURS = ("", " %H:%M", " %H:%M:%S")


class Time(click.DateTime):
    """A date with an optional time of day. MM/DD is in the current year."""

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> datetime:
        if isinstance(value, str):
            value = re.sub(r"^\d\d?/\d\d?(?= |$)", rf"\g<0>/{time.localtime().tm_year}", value)
        return super().convert(value, param, ctx)


TIME = Time([day + hour for day in _DAYS for hour in _HOURS])

user_option = click.option("-u", "--userfilter", "user", metavar="user", help="Only this owner")
group_option = click.option("-g", "--group", metavar="group", help="Only this group")


def owner_filter(session: Session, user: str | None) -> int:
    """Return the API's owner filter: the ID of ``user`` (a name or ID), or -2 (all) for None."""
    return _ALL if user is None else session.identify(Resource("user"), user)


def identify(session: Session, noun: str, name: str | None) -> int:
    """Return the ID of the group or host ``name``, or ``NO_LIMIT`` for None."""
    return NO_LIMIT if name is None else session.identify(Resource(noun), name)


def narrow(records: _Element, path: str, oid: int) -> None:
    """Remove the ``records`` whose ID at ``path`` is not ``oid``, unless that is ``NO_LIMIT``.

    A server that does not know a filter ignores it, as OpenNebula does.
    """
    if oid != NO_LIMIT:
        records[:] = [record for record in records if number(record, path) == oid]


def reserve_start_option(command: click.Command) -> None:
    """Take ``-s`` away from ``--size``: reports use it for ``--start``."""
    for option in command.params:
        if "--size" in option.opts:
            option.opts = ["--size"]
