"""What lets users and zones in, and who owns what. The stored forms are read here, not by oned."""

import hashlib
import json
import re
from collections import defaultdict
from collections.abc import Callable
from typing import Any

from oned.model import standby
from proof.sim.federation.world import Server, ZoneWorld
from proof.sim.machine import Machine

type _Login = tuple[int, str, str]
"""A user's ID and name, and a token; an empty one for the password."""

_OWNED = (
    "SELECT d.name, u.name, g.name FROM document_pool d"
    " LEFT JOIN user_pool u ON u.oid = d.uid LEFT JOIN group_pool g ON g.oid = d.gid"
    " WHERE d.name LIKE 'owned-%'"
)


def _stored(zone: ZoneWorld, name: str) -> Any:
    found = zone.tables.rows("SELECT body FROM system_attributes WHERE name = ?", (name,))
    return json.loads(str(found[0][0])) if found else {}


def logins(zone: ZoneWorld) -> set[_Login]:
    """Return what the zone accepts."""
    found: set[_Login] = set()
    denials = zone.tables.rows("SELECT uid, name, id, subject FROM federation_denials")
    for oid, name, body in zone.tables.rows("SELECT oid, name, body FROM user_pool"):
        noted = "".join(re.findall(r"<DENIED>([^<]*)</DENIED>", str(body))).split()
        denied = {it[3] for it in denials if it[:2] == (oid, name) and it[2] not in noted}
        if "<ENABLED>1</ENABLED>" in str(body) and "account" not in denied:
            found.add((int(oid or 0), str(name), ""))
            for token in re.findall(r"<TOKEN>([^<]*)</TOKEN>", str(body)):
                if hashlib.sha256(token.encode()).hexdigest() not in denied:
                    found.add((int(oid or 0), str(name), token))
    return found


class Accounts:
    """Checks that no login works again in a zone where it had stopped working.

    Attributes:
        enabled: the IDs of the users that a client has asked to enable. Their tokens stay revoked.
    """

    def __init__(self) -> None:
        self.enabled: set[int] = set()
        self._working: dict[ZoneWorld, set[_Login]] = defaultdict(set)
        self._revoked: dict[ZoneWorld, set[_Login]] = defaultdict(set)

    def check(self, zone: ZoneWorld, *, may_go_back: bool) -> int:
        """Return the number of tokens that have just stopped working."""
        working, revoked = logins(zone), self._revoked[zone]
        for oid, name, token in sorted(working & revoked):
            if not may_go_back and (token or oid not in self.enabled):
                what = f"{token} of {name}" if token else name
                zone.rules.broken("nothing revoked works again", f"{zone} accepts {what}")
        ended, self._working[zone] = self._working[zone] - working, working
        self._revoked[zone] = revoked - working | ended
        return sum(bool(token) for _, _, token in ended)


def digest(certificate: object) -> str:
    return hashlib.sha256(str(certificate).encode()).hexdigest()[:32]


def certificate_of(zone: ZoneWorld) -> str:
    """Return the digest of the certificate that the zone shows."""
    return digest((_stored(zone, "ONED_FEDERATION").get("credentials") or {}).get("certificate"))


class Certificates:
    """Checks that no zone trusts a certificate again that it knew as expelled or replaced.

    Attributes:
        trusted: the digests of the other zones' certificates, by zone.
        revoked: likewise.
        unheard: the places of the slaves without which an administrator has let a master go on.
    """

    def __init__(self) -> None:
        self.trusted: dict[ZoneWorld, set[str]] = defaultdict(set)
        self.revoked: dict[ZoneWorld, set[str]] = defaultdict(set)
        self.unheard: dict[ZoneWorld, set[int]] = defaultdict(set)
        self._to_learn: dict[ZoneWorld, dict[ZoneWorld, set[str]]] = {}
        self._rows: dict[ZoneWorld, dict[object, object]] = defaultdict(dict)

    def inherit(self, zone: ZoneWorld, former: ZoneWorld) -> None:
        """A restore has read the former database."""
        self.revoked[zone] = set(self.revoked[former])

    def accepted(self, server: Machine, certificate: str) -> None:
        """A server has let a caller in. Unless it lags behind its zone, it knew whom to refuse."""
        assert isinstance(server, Server)
        assert server.node is not None
        zone = server.world
        if server.node.store.state.applied == zone.rules.ledger.last_committed:
            if digest(certificate) in self.revoked[zone]:
                zone.rules.broken("an expelled zone stays out", f"{server.name} answers it")

    def check_recovery(self, master: ZoneWorld, remaining: Callable[[], list[ZoneWorld]]) -> None:
        """Before a restored master goes on, it learns what its slaves knew at the restore."""
        if standby.read(master.tables):  # It only repeats what its primary has decided.
            return
        if master.membership.recovery:
            if master not in self._to_learn:
                self._to_learn[master] = {it: set(self.revoked[it]) for it in remaining()}
        elif (known := self._to_learn.pop(master, None)) and master.membership.writes_shared:
            trusted = self.trusted[master]
            for zone in remaining():
                is_heard = (
                    zone.place not in self.unheard[master] and certificate_of(zone) in trusted
                )
                if is_heard and trusted & known.get(zone, set()) & self.revoked[zone]:
                    master.rules.broken(
                        "an expelled zone stays out", f"{master} knows less than {zone}"
                    )

    def forget(self, zone: ZoneWorld) -> None:
        """It has left, or an administrator has chosen a master for it."""
        self.revoked[zone] = set()

    def check(self, zone: ZoneWorld, *, may_go_back: bool) -> None:
        own, before = _stored(zone, "ONED_FEDERATION"), self._rows[zone]
        found = zone.tables.rows("SELECT zone_id, certificate FROM federation_members")
        rows = self._rows[zone] = {it[0]: it[1] for it in found}
        if not own.get("epoch"):
            self.trusted[zone] = set()
            return
        expelled, revoked = set(own.get("expelled", ())), self.revoked[zone]
        after = {
            digest(it["former"]): digest(it["certificate"]) for it in own.get("successions", ())
        }
        revoked |= expelled | after.keys()
        if not may_go_back:
            revoked |= {digest(it) for key, it in before.items() if it and rows.get(key, it) != it}
        listed = {digest(it) for it in (*rows.values(), own["epoch"]["master"][2]) if it}
        listed -= expelled
        while listed & after.keys():
            listed = {after.get(it, it) for it in listed} - expelled
        self.trusted[zone] = listed - {certificate_of(zone)}
        if again := sorted(self.trusted[zone] & revoked):
            zone.rules.broken("an expelled zone stays out", f"{zone} trusts {again[0]} again")


class Owners:
    """Checks that an object's user and group keep their names, or are gone.

    Attributes:
        given_away: the names of the objects for which an administrator has called ``chown``.
    """

    def __init__(self) -> None:
        self.given_away: set[str] = set()
        self._first: dict[object, tuple[object, ...]] = {}

    def check(self, zone: ZoneWorld) -> None:
        for name, *owner in zone.tables.rows(_OWNED):
            first = self._first.setdefault(name, tuple(owner))
            if name in self.given_away and owner == ["oneadmin", "oneadmin"]:
                continue
            # A join may add to the name of an account that it keeps.
            if any(
                now and str(then) not in str(now) for now, then in zip(owner, first, strict=True)
            ):
                zone.rules.broken("no owner changes by itself", f"{zone}: {name}, {first}, {owner}")
