"""The ports of filtered taps in Open vSwitch's database. ``formats.openflow`` has the picture."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from oned.agent.errors import Failed
from oned.agent.linux import bridges
from oned.agent.protocol.links import CLOSED_VLAN, filter_port, switch_port

_NUMBERS = range(40_000, 65_278, 2)
"""Open vSwitch assigns port numbers below 32768, and Linux bridges have the zones from 20000."""
_TAGS = ("tag", "trunks", "cvlans", "vlan_mode", "other_config")
_CLOSED = {"tag": "[]", "trunks": f"[{CLOSED_VLAN}]", "cvlans": "[]", "vlan_mode": "trunk"}
_NO_STP = ("other_config:stp-enable=false", "other_config:rstp-enable=false")
"""A spanning tree would take the pair for a loop."""
_LIST = (
    *("--", f"--columns=name,protected,{','.join(_TAGS)}", "list", "Port"),
    *(
        "--",
        "--columns=name,type,ofport,ofport_request,admin_state,mac_in_use",
        "list",
        "Interface",
    ),
)


class Ports:
    """The names on one bridge, and the columns of all ports and interfaces of the host."""

    def __init__(self, bridge: str, listed: str) -> None:
        self._bridge, self._names = bridge, set[str]()
        self._rows: dict[str, dict[str, str]] = {}
        row: dict[str, str] = {}
        for line in filter(None, listed.splitlines()):
            column, separator, value = line.partition(": ")
            if not separator:
                self._names.add(line)
            elif column.rstrip() == "name":
                row = self._rows.setdefault(value.strip('"'), {})
            else:
                row[column.rstrip()] = value

    @classmethod
    async def read(cls, bridge: str) -> Ports:
        return cls(bridge, await bridges.vsctl(None, "list-ports", bridge, *_LIST))

    def patched(self) -> set[str]:
        """The taps that have both patch ports."""
        return {
            tap
            for tap in self._taps_of_patches()
            if {filter_port(tap), switch_port(tap)} <= self._names
            and self._number(filter_port(tap), "ofport_request") - 1 in _NUMBERS
        }

    def _taps_of_patches(self) -> set[str]:
        patches = (it for it in self._names if self._rows[it].get("type") == "patch")
        pairs = ((name, name.rpartition("+")[0]) for name in patches)
        return {tap for name, tap in pairs if name in (filter_port(tap), switch_port(tap))}

    def numbers(self, taps: Iterable[str]) -> dict[str, int]:
        """Number those of the taps that the bridge has. A tap keeps its number and connections."""
        taken = {self._number(it, key) for it in self._rows for key in ("ofport", "ofport_request")}
        free = (it for it in _NUMBERS if not {it, it + 1} & taken)
        patched = self.patched()
        return {
            tap: self._number(filter_port(tap), "ofport_request") - 1
            if tap in patched
            else next(free)
            for tap in sorted(self._names.intersection(taps))
        }

    def on_switch(self) -> set[int]:
        """The port numbers by which the switch and the flows of others know filtered taps."""
        return {self._number(switch_port(tap)) for tap in self.patched()}

    def host_macs(self) -> list[str]:
        own = (it for it in self._rows.values() if it.get("type") == "internal")
        return sorted(it["mac_in_use"].strip('"') for it in own if it["admin_state"] == "up")

    def changes(self, numbers: Mapping[str, int]) -> list[str]:
        """Return the arguments of one ``ovs-vsctl`` transaction that filters just these taps."""
        commands: list[list[str]] = []
        for tap in sorted(self._taps_of_patches() - numbers.keys()):
            commands += self._unpatch(tap)
        patched = self.patched()
        for tap, number in numbers.items():
            if tap not in patched:
                commands += self._patch(tap, number)
            # Two taps in the closed VLAN could reach each other, unless both are protected.
            wanted = {**_CLOSED, "protected": "true"}
            if not wanted.items() <= self._rows[tap].items():
                commands.append(_set("Port", tap, *_words(wanted)))
            if self._number(tap, "ofport_request") != number:
                commands.append(_set("Interface", tap, f"ofport_request={number}"))
        return _joined(commands)

    def release(self, tap: str) -> list[str]:
        return _joined(self._unpatch(tap)) if tap in self._taps_of_patches() else []

    def _patch(self, tap: str, number: int) -> Iterator[list[str]]:
        """The switch's side gets the tap's VLANs and port number, so others' flows still apply."""
        tags = {column: self._rows[tap][column] for column in _TAGS}
        sides = (
            (switch_port(tap), filter_port(tap), tags, self._ordinary_number(tap)),
            (filter_port(tap), switch_port(tap), _CLOSED, str(number + 1)),
        )
        for name, peer, columns, request in sides:
            yield ["--if-exists", "del-port", name]
            yield ["add-port", self._bridge, name, *_words(columns), *_NO_STP]
            settings = "type=patch", f"options:peer={peer}", f"ofport_request={request}"
            yield ["set", "Interface", name, *settings]

    def _unpatch(self, tap: str) -> Iterator[list[str]]:
        yield from (["--if-exists", "del-port", it] for it in (filter_port(tap), switch_port(tap)))
        if tap in self._names and not bridges.exists(tap):  # reserved, or left by a power failure
            yield ["--if-exists", "del-port", tap]
        elif tap in self._names:
            number = self._ordinary_number(switch_port(tap))
            yield _set("Port", tap, "protected=false")
            yield _set("Interface", tap, f"ofport_request={number}")

    def check(self, numbers: Mapping[str, int]) -> None:
        """Fail unless the switch has made the ports. ovs-vsctl succeeds even if it could not."""
        for tap, number in numbers.items():
            if tap in self._names and (
                self._number(filter_port(tap)) != number + 1
                or self._number(switch_port(tap)) < 0
                or self._number(tap) not in (-1, number)
            ):
                raise Failed(
                    f"the ports of {tap} are missing. Run on the host: sudo ovs-vsctl show"
                )

    def _number(self, name: str, column: str = "ofport") -> int:
        """-1 if there is none, as for a tap that does not exist yet."""
        text = self._rows.get(name, {}).get(column, "")
        return int(text) if text.isdecimal() else -1

    def _ordinary_number(self, name: str) -> str:
        return str(number) if 0 < (number := self._number(name)) < _NUMBERS.start else "[]"


def _joined(commands: Iterable[list[str]]) -> list[str]:
    return [word for command in commands for word in ("--", *command)][1:]


def _set(table: str, name: str, *settings: str) -> list[str]:
    """The row may be gone: libvirt deletes it when the guest stops."""
    return ["--if-exists", "set", table, name, *settings]


def _words(columns: Mapping[str, str]) -> list[str]:
    return [f"{column}={value}" for column, value in columns.items()]
