"""One gateway on this host: its namespace, its files and its two programs."""

from __future__ import annotations

import shutil
import time
from contextlib import suppress
from typing import TypedDict

from oned.agent.errors import Failed
from oned.agent.formats import dnsmasq, gateway_rules, keepalived
from oned.agent.formats import gateway_layout as layout
from oned.agent.linux.keeper import links, mailbox
from oned.agent.linux.keeper.daemon import Daemon
from oned.agent.linux.keeper.namespace import Namespace, run
from oned.agent.linux.keeper.probes import Prober
from oned.agent.protocol.gateways import Gateway, Status

_STARTING_SECONDS = 4.5
"""A keepalived that has not become active by then hears an active peer."""
_HANDLERS_SECONDS = 1.0
"""A program that is younger might not handle SIGHUP yet."""
_FAREWELL_SECONDS = 3.0
_VRRP_CONFIG = "keepalived.conf"
_VRRP_PIDS = {"--pid": "keepalived.pid", "--vrrp_pid": "vrrp.pid"}


class _Applied(TypedDict):
    """What is in force. It is stored last, so a later keeper repeats an interrupted change."""

    gateway: Gateway
    former_peer: int | None
    rules: str
    marks: list[int]
    links: list[str]
    vrrp: str
    dns: dict[str, str]


class Instance:
    """Builds and supervises a gateway. Only one thread at a time may use it.

    Attributes:
        probers: one for each side, once the gateway is built.
    """

    def __init__(self, gateway_id: int) -> None:
        """Adopt what an earlier keeper has left of this gateway, if anything."""
        self._id = gateway_id
        self._namespace = Namespace(layout.namespace(gateway_id))
        self._directory = directory = mailbox.ROOT / str(gateway_id)
        self._applied: _Applied | None = mailbox.read(directory / "applied.json")
        self.probers: list[Prober] = []
        vrrp = ["--dont-fork", "--vrrp", f"--use-file={directory / _VRRP_CONFIG}"]
        vrrp += (f"{option}={directory / name}" for option, name in _VRRP_PIDS.items())
        self._keepalived = Daemon("keepalived", vrrp, directory)
        dns = "--keep-in-foreground", "--user=nobody", "--pid-file="
        self._dnsmasq = Daemon(
            "dnsmasq", [*dns, f"--conf-file={directory / dnsmasq.CONFIG}"], directory
        )

    @property
    def is_active(self) -> bool:
        return bool(self.probers) and self.probers[0].is_active()

    def apply(self, gateway: Gateway, protected: list[str]) -> None:
        """Build the gateway, or change only the parts that differ. Raises ``Failed``."""
        layout.check(gateway)
        if gateway["id"] != self._id:
            raise Failed(f"The settings are those of gateway {gateway['id']}")
        old = self._applied
        former_peer = old["former_peer"] if old else None
        if old and old["gateway"]["peer"] not in (gateway["peer"], None):
            former_peer = old["gateway"]["peer"]
        new = _Applied(
            gateway=gateway,
            former_peer=former_peer,
            rules=gateway_rules.render(gateway, protected, former_peer),
            marks=gateway_rules.marks(gateway),
            links=list(links.commands(gateway)),
            vrrp=keepalived.render(gateway),
            dns=dnsmasq.render(gateway, str(self._directory)),
        )
        if old is None:
            self._directory.mkdir(exist_ok=True)
            links.create(self._namespace, gateway)
        with self._namespace.entered():
            if not old or old["rules"] != new["rules"]:
                run("nft", "-f", "-", text=new["rules"])
            for mark in set(old["marks"] if old else ()) - set(new["marks"]):
                with suppress(Failed):  # It also fails if there is no such connection.
                    run("conntrack", "--delete", "--mark", str(mark))
            if not old or old["links"] != new["links"]:
                links.bring_up(gateway)
            self._configure(old, new)
            self.probers = self.probers or [Prober(side) for side in layout.sides(gateway)]
        for prober in self.probers:
            prober.aim(gateway)
        mailbox.write(self._directory / "applied.json", new)
        self._applied = new

    def _configure(self, old: _Applied | None, new: _Applied) -> None:
        """Write the programs' files, and have those that run take notice of changes."""
        for name, text in {_VRRP_CONFIG: new["vrrp"], **new["dns"]}.items():
            mailbox.replace(self._directory / name, text)
        if not old or old["vrrp"] != new["vrrp"]:
            self._reload(self._keepalived)
        if not old or dnsmasq.needs_restart(old["dns"], new["dns"]):
            self._dnsmasq.kill()
        elif old["dns"] != new["dns"]:
            self._reload(self._dnsmasq)

    @staticmethod
    def _reload(daemon: Daemon) -> None:
        """Have a program read its files again, or kill it if it has only just started."""
        if time.monotonic() - daemon.started_at < _HANDLERS_SECONDS:
            daemon.kill()
        else:
            daemon.reload()

    def needs_care(self, *, is_withheld: bool) -> bool:
        """Return True if ``supervise`` has something to do."""
        return bool(self.probers) and (
            self._dnsmasq.is_due()
            or (self._keepalived.is_due() and not is_withheld)
            or (self.is_active and not self._keepalived.runs())
        )

    def supervise(self, *, is_withheld: bool) -> None:
        """Start the programs that should run, and remove addresses that no keepalived holds."""
        if self._applied is None:
            return
        with self._namespace.entered():
            if self.is_active and not self._keepalived.runs():
                links.withdraw(self._applied["gateway"])
            if self._dnsmasq.is_due():
                self._dnsmasq.start()
            if self._keepalived.is_due() and not is_withheld:
                for name in _VRRP_PIDS.values():
                    (self._directory / name).unlink(missing_ok=True)
                self._keepalived.start()

    def withhold(self) -> None:
        """Have keepalived give up the addresses, tell the peer, and end. This does not wait."""
        self._keepalived.end()

    def status(self) -> Status:
        """Return the gateway's generation and role."""
        if self._applied is None or not self.probers:
            return Status(generation="", role="starting", reason="")
        generation = self._applied["gateway"]["generation"]
        if not self._keepalived.runs():
            return Status(generation=generation, role="failed", reason=self._keepalived.failure())
        is_young = time.monotonic() - self._keepalived.started_at < _STARTING_SECONDS
        if not is_young and not all(it.has_carrier() for it in self.probers):
            return Status(generation="", role="failed", reason="A port on the host is down or gone")
        return Status(
            generation=generation,
            role="active" if self.is_active else "starting" if is_young else "standby",
            reason="" if self._dnsmasq.runs() else self._dnsmasq.failure(),
        )

    def destroy(self) -> None:
        """End the programs, after keepalived has told the peer, and delete all that was built."""
        self.withhold()
        deadline = time.monotonic() + _FAREWELL_SECONDS
        while (self.is_active or not self.probers) and time.monotonic() < deadline:
            if not self._keepalived.runs(0.02):
                break
        self._keepalived.kill()
        self._dnsmasq.kill()
        while self.probers:
            self.probers.pop().close()
        self._applied = None
        self._namespace.delete()
        shutil.rmtree(self._directory, ignore_errors=True)
