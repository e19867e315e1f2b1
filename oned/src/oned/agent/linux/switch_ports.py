"""Reads the ports in Open vSwitch's database, and plans the ovs-vsctl commands that filter taps.

A filtered (*patched*) tap reaches its switch through a pair of patch ports: ``filter_port`` on the
guest's side, and ``switch_port`` on the network's. The tap and its ``filter_port`` get consecutive
OpenFlow port numbers from a *reserved range* that starts at 40000. ``formats.openflow`` has the
picture.
"""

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
        """Parse ``listed``: ovs-vsctl's list of the bridge's ports, followed by its Port and
        Interface tables.
        """
        self._bridge = bridge
        self._names = set[str]()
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
        """Return the taps that have both patch ports, with a port number from the reserved
        range.
        """
        return {
            tap
            for tap in self._taps_of_patches()
            if {filter_port(tap), switch_port(tap)} <= self._names
            and self._number(filter_port(tap), "ofport_request") - 1 in _NUMBERS
        }

    def _taps_of_patches(self) -> set[str]:
        """Return the taps that have at least one patch port on the bridge."""
        patches = (it for it in self._names if self._rows[it].get("type") == "patch")
        pairs = ((name, name.rpartition("+")[0]) for name in patches)
        return {tap for name, tap in pairs if name in (filter_port(tap), switch_port(tap))}

    def numbers(self, taps: Iterable[str]) -> dict[str, int]:
        """Return an OpenFlow port number from the reserved range for each of ``taps`` that is on
        the bridge.

        A patched tap keeps its number, and so its tracked connections.
        """
        taken = {
            self._number(name, key) for name in self._rows for key in ("ofport", "ofport_request")
        }
        free = (number for number in _NUMBERS if not {number, number + 1} & taken)
        patched = self.patched()
        return {
            tap: self._number(filter_port(tap), "ofport_request") - 1
            if tap in patched
            else next(free)
            for tap in sorted(self._names.intersection(taps))
        }

    def on_switch(self) -> set[int]:
        """Return the OpenFlow number of each patched tap's ``switch_port``.

        The switch and other software's flows see a filtered tap under that number.
        """
        return {self._number(switch_port(tap)) for tap in self.patched()}

    def host_macs(self) -> list[str]:
        """Return the MAC addresses of the host's own (internal) interfaces that are up."""
        own = (row for row in self._rows.values() if row.get("type") == "internal")
        return sorted(row["mac_in_use"].strip('"') for row in own if row["admin_state"] == "up")

    def changes(self, numbers: Mapping[str, int]) -> list[str]:
        """Return the arguments of one ``ovs-vsctl`` call after which exactly the taps in
        ``numbers`` are patched.

        ``numbers`` maps each tap to its OpenFlow port number. Return [] if nothing has to change.
        """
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
        """Return the ovs-vsctl arguments that remove a tap's patch ports; [] if it has none."""
        return _joined(self._unpatch(tap)) if tap in self._taps_of_patches() else []

    def _patch(self, tap: str, number: int) -> Iterator[list[str]]:
        """Yield the commands that create a tap's pair of patch ports.

        ``number`` is the tap's new port number.

        The ``switch_port`` takes over the tap's present VLANs and port number, so that other
        software's flows still apply.
        """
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
        """Yield the commands that delete a tap's patch ports, and reset its own port.

        If the tap device is gone, its port is deleted instead.
        """
        yield from (
            ["--if-exists", "del-port", port] for port in (filter_port(tap), switch_port(tap))
        )
        if tap in self._names and not bridges.exists(tap):  # reserved, or left by a power failure
            yield ["--if-exists", "del-port", tap]
        elif tap in self._names:
            number = self._ordinary_number(switch_port(tap))
            yield _set("Port", tap, "protected=false")
            yield _set("Interface", tap, f"ofport_request={number}")

    def check(self, numbers: Mapping[str, int]) -> None:
        """Raise ``Failed`` if a tap on the bridge lacks its patch ports, or the port number that
        ``numbers`` gives it.

        ovs-vsctl succeeds even if the switch could not create the ports.
        """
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
        """Return the OpenFlow number of the port ``name``: the actual one, or with
        ``ofport_request`` the requested one.

        Return -1 if there is none, as for a tap that does not exist yet.
        """
        text = self._rows.get(name, {}).get(column, "")
        return int(text) if text.isdecimal() else -1

    def _ordinary_number(self, name: str) -> str:
        """Return a port's OpenFlow number as text if it is below the reserved range, or else
        "[]" (unset in ovs-vsctl).
        """
        return str(number) if 0 < (number := self._number(name)) < _NUMBERS.start else "[]"


def _joined(commands: Iterable[list[str]]) -> list[str]:
    """Join commands with ``--`` into the arguments of one ovs-vsctl call."""
    return [word for command in commands for word in ("--", *command)][1:]


def _set(table: str, name: str, *settings: str) -> list[str]:
    """Return a command that sets columns of a row, if that exists.

    libvirt deletes the row when the guest stops.
    """
    return ["--if-exists", "set", table, name, *settings]


def _words(columns: Mapping[str, str]) -> list[str]:
    """Format columns as ``column=value`` arguments."""
    return [f"{column}={value}" for column, value in columns.items()]
