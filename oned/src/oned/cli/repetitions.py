"""Refuses a repeated option, of which click would silently keep only the last value."""

import copy
from collections.abc import Mapping
from typing import Any

import click


class RefusingRepetitions(click.Command):
    """A command that refuses different values for an option that takes only one."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse ``args`` as click does. Raise a usage error if that would drop an option."""
        single = [
            param
            for param in self.params
            if isinstance(param, click.Option) and not (param.multiple or param.count)
        ]
        given = {} if ctx.resilient_parsing else self._collect(ctx, args, single)
        for option in single:
            values = given.get(option.name or "", ())
            if any(value != values[0] for value in values):
                raise click.UsageError(_refusal(option, single), ctx)
        return super().parse_args(ctx, args)

    def _collect(
        self, ctx: click.Context, args: list[str], single: list[click.Option]
    ) -> Mapping[str, Any]:
        """Return every value of each option in ``single`` by name; nothing for invalid ``args``."""
        params = [copy.copy(it) for it in self.get_params(ctx) if isinstance(it, click.Option)]
        names = {option.name for option in single}
        for param in params:
            param.multiple = param.multiple or param.name in names
        collector = click.Command(self.name, params=[*params], add_help_option=False)
        try:
            return collector.make_parser(ctx).parse_args(list(args))[0]
        except click.UsageError:
            return {}  # The real parse reports it.


def _refusal(option: click.Option, options: list[click.Option]) -> str:
    """Return the error for a repeated option. It quotes no value, which could be a password."""
    rivals = [it for it in options if it.name == option.name]
    names = [max(each, key=len) for it in rivals for each in (it.opts, it.secondary_opts) if each]
    if len(names) > 1:
        return f"Give only one of {', '.join(names)}."
    return f"The option {names[0]} is repeated with different values. Give it only once."
