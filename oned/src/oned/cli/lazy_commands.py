"""Creates a program's subcommands on first use, because one run needs only one of them."""

from collections.abc import Callable, Iterator, Mapping, MutableMapping

import click


class LazyCommands(MutableMapping[str, click.Command]):
    """The commands of a ``click.Group`` by name, including those that are not created yet.

    Attributes:
        created: the commands that exist so far.
    """

    def __init__(self, created: Mapping[str, click.Command]) -> None:
        self.created = dict(created)
        self._deferred: dict[str, Callable[[], object]] = {}

    def defer(self, name: str, add_to_group: Callable[[], object]) -> None:
        """Register the command ``name`` without creating it, and drop any command of that name.

        The first lookup of ``name`` calls ``add_to_group``, which must create the command and store
        it in this mapping.
        """
        self.created.pop(name, None)
        self._deferred[name] = add_to_group

    def __getitem__(self, name: str) -> click.Command:
        if name in self._deferred:
            self._deferred[name]()
        return self.created[name]

    def __setitem__(self, name: str, command: click.Command) -> None:
        self._deferred.pop(name, None)
        self.created[name] = command

    def __delitem__(self, name: str) -> None:
        if self._deferred.pop(name, None) is None:
            del self.created[name]

    def __contains__(self, name: object) -> bool:
        return name in self.created or name in self._deferred

    def __iter__(self) -> Iterator[str]:
        return iter([*self.created, *self._deferred])

    def __len__(self) -> int:
        return len(self.created) + len(self._deferred)
