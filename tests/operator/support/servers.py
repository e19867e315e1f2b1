"""A model of a zone's servers: members, votes, leader, and the API that the operator calls."""

import base64
import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from oned.fitness import choice
from oned.fitness.impairments import Finding, cause
from oned.model.calls.failures import Failure
from oned.model.pools.encryption import AttributeCipher
from oned.resources.notifications import receivers
from oned.resources.zone.certificate import reading
from onezone_operator import naming
from onezone_operator.errors import ZoneFailure, ZoneRefused, ZoneUnreachable
from onezone_operator.models.companions import ZoneAnswer
from onezone_operator.models.observed import (
    Member,
    PublicCertificate,
    ReportedCertificate,
    ReportedFederation,
    ReportedLevel,
    ReportedStandby,
    ServerReport,
)
from onezone_operator.models.quantity import amount
from onezone_operator.models.version import Version
from onezone_operator.reconcile.servers.upgrade import FLOOR
from onezone_operator.zone.interface import ApiAddress
from tests.operator.support.certificates import Certificates, check_acceptance, run_kubelet
from tests.operator.support.cluster import NAMESPACE, ZONE, Cluster, Disk, ViolationError
from tests.operator.support.fitness import overview, reported

LONG_AGO = datetime(2025, 12, 31, tzinfo=UTC)
"""The last contact with a server that is down."""

SERVICE_PASSWORD = "of-the-services"
TOKEN = "invited"
"""The token that the master accepts at first."""

BACKUP_COMMIT = 5
"""The last entry in the backup that a zone is restored from."""


@dataclass
class RaftMember:
    id: int
    name: str
    voter: bool = False
    caught_up_in: int = 2


@dataclass
class Servers(Cluster):
    """The servers in the pods of a cluster. Clients write all the time."""

    members: list[RaftMember] = field(default_factory=list)
    leader: str | None = None
    term: int = 3
    """Nonzero, as if there had been earlier elections."""
    commit: int = 0
    """The last entry that was acknowledged to a client."""
    hook_works: bool = True
    zones_made: int = 0
    session: str = ""
    """oneadmin's credentials at the time of the bootstrap."""
    refusal: str = ""
    refusal_kind: type[ZoneFailure] = ZoneRefused
    """The error with which every membership change is refused."""
    commit_takes: int = 0
    """Ticks until a change of the server set is committed."""
    is_late: bool = False
    """Whether the current call is a delayed one."""
    loaded: dict[str, Certificates] = field(default_factory=dict)
    """By pod: certificates as its server has them."""
    hand_overs: int = 0
    rebuilds: list[str] = field(default_factory=list)
    """Which server the zone was rebuilt from."""
    replaced: set[str] = field(default_factory=set)
    """Servers whose volume was deleted by the operator."""
    known_levels: dict[str, int] = field(default_factory=dict)
    """The highest supported level by image; otherwise ``FLOOR``."""
    level: int = FLOOR
    conversion_takes: int = 30
    """Ticks for which servers of 0.8 or later keep a zone below ``FLOOR`` closed."""
    data_migrations: tuple[str, ...] = ()
    is_level_held: bool = False
    public_certificate: PublicCertificate | None = None
    receivers: dict[str, tuple[str, str]] = field(default_factory=dict)
    """The URL and the source of each, by its name."""
    protection: str = "protected"
    zone_id: int = 0
    """100 once the zone has joined a federation."""
    place: ReportedFederation | None = None
    """What the zone reports about its federation."""
    tokens: set[str] = field(default_factory=lambda: {TOKEN})
    """Those that the master accepts, however often."""
    joins: list[tuple[str, bool]] = field(default_factory=list)
    """The token of each join, and whether it kept the accounts."""
    is_standby: bool = False
    """Its primary has handed over, and it is not promoted yet."""
    endpoint: str = ""
    """The zone's ENDPOINT, unless it is the leader Service with the first server's scheme."""
    first_scheme: str = ""
    changed_password: str = ""
    """That of serveradmin, once the zone has only its hash."""
    findings: dict[str, list[Finding]] = field(default_factory=dict)
    """By server."""
    kept: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The server that is kept as the leader, and despite what."""
    automatic_transfers: list[choice.Attempt] = field(default_factory=list)
    _choice: choice.Choice = field(default_factory=choice.Choice)
    _unsettled: int = 0
    _leading_pod: str = ""
    _ids: int = 0

    def voters(self) -> list[RaftMember]:
        return [member for member in self.members if member.voter]

    def has_quorum(self, members: list[RaftMember] | None = None, without: str = "") -> bool:
        voters = self.voters() if members is None else members
        up = [m for m in voters if m.name in self.running() and m.name != without and self._has(m)]
        return len(up) >= len(voters) // 2 + 1

    def _has(self, member: RaftMember) -> bool:
        return self.disks.get(member.name, Disk()).initialised

    def _session_of_secret(self) -> str:
        data = self.objects[("Secret", naming.auth_secret_name(ZONE))]["data"]
        return base64.b64decode(data[naming.AUTH_KEY]).decode()

    def _uid(self, name: str) -> str:
        return str(self.objects[("Pod", name)]["metadata"]["uid"])

    def run_servers(self) -> None:
        """Let the bootstrap server create the database, with the UUID from its certificate."""
        for name in sorted(self.running()):
            disk = self.disks[name]
            pod = self.objects[("Pod", name)]
            if pod["founding"]:
                self._prepare(name, disk, json.loads(pod["founding"]))
            if disk.initialised or pod["bootstrap"] != name:
                continue
            authority = self.objects[("Secret", naming.authority_secret_name(ZONE))]
            disk.initialised = True
            disk.zone_uuid = authority["metadata"]["annotations"][naming.UUID_ANNOTATION]
            self.session = self._session_of_secret()
            self.zones_made += 1
            if self.zones_made > 1:
                raise ViolationError("a second zone was made")
            self.members = [self._new_member(name, voter=True)]

    def run_certificates(self) -> None:
        """Servers get their files one after the other; a pod that starts has them at once."""
        uids = {self._uid(name): name for name in self.running()}
        self.loaded = {uid: each for uid, each in self.loaded.items() if uid in uids}
        for uid, name in uids.items():
            run_kubelet(self, name, self.loaded.setdefault(uid, Certificates()))
        members = {member.name for member in self.members}
        check_acceptance(
            {uids[uid]: each for uid, each in self.loaded.items() if uids[uid] in members}
        )

    def _prepare(self, name: str, disk: Disk, request: dict[str, Any]) -> None:
        """Do what ``onedb prepare`` does before a server starts."""
        if disk.founded == request["id"]:
            return
        before, disk.founded = disk.commit, request["id"]
        if disk.initialised:
            disk.put_aside.append(before)
        source = request["source"]
        if name != request["server"]:
            disk.initialised, disk.commit = False, 0
            return
        if source is None and not disk.initialised:
            raise ViolationError(f"{name} founds the zone with no database")
        if source is not None:
            authority = self.objects[("Secret", naming.authority_secret_name(ZONE))]
            disk.zone_uuid = authority["metadata"]["annotations"][naming.UUID_ANNOTATION]
            disk.initialised, disk.commit = True, BACKUP_COMMIT
        others = {each for each in self.running() if each != name}
        if any(self.disks[each].founded != request["id"] for each in others):
            # They start in the order of their names, so that only later ones may be left.
            assert all(each > name for each in others if self.disks[each].founded != disk.founded)
        self.rebuilds.append(name)
        if self.place is not None and self.place.role == "master":
            waiting = "it was told to roll back" if request.get("roll_back_accounts") else ""
            self.place = ReportedFederation("master", is_recovering=True, waiting=waiting)
        if not self.zones_made:
            # A new zone that begins with a backup.
            self.session = self._session_of_secret()
            self.zones_made += 1
        elif source is not None and not self.is_confirmed():
            raise ViolationError("a backup takes the place of a zone, and nobody asked for that")
        self.commit = disk.commit
        self.term = 0  # It continues with its log's term, which may be lower than earlier leaders'.
        self.members = [self._new_member(name, voter=True)]
        self.leader = None

    def run_raft(self) -> None:
        """Elect a leader, replicate, and promote learners that have caught up."""
        if not self.members or not self.has_quorum():
            self.leader = None
            return
        up = [m.name for m in self.voters() if m.name in self.running() and self._has(m)]
        # A restarted leader has lost its leadership.
        if self.leader not in up or self._uid(self.leader) != self._leading_pod:
            self.leader, self.term = (
                max(up, key=lambda name: self.disks[name].commit),
                self.term + 1,
            )
            if self.disks[self.leader].commit < self.commit:
                raise ViolationError(f"{self.leader} leads without what clients were told of")
            self._leading_pod = self._uid(self.leader)
        self.first_scheme = self.first_scheme or self.schemes(self.leader)[0]
        self._check_forwarding()
        self._unsettled = max(self._unsettled - 1, 0)
        self.commit += 1
        uuid = self.disks[self.leader].zone_uuid
        for member in self.members:
            disk = self.disks.get(member.name)
            if member.name not in self.running() or disk is None:
                continue
            if not disk.initialised:
                # Another disk: the server forgot its votes, and is a learner until it caught up.
                member.voter, member.caught_up_in = False, 2
                disk.initialised, disk.zone_uuid = True, uuid
            elif not member.voter:
                member.caught_up_in -= 1
                member.voter = member.caught_up_in <= 0
            if member.voter:
                disk.commit = self.commit
        self._raise_level()
        self._hand_over_if_impaired()
        if self.hook_works:
            self._write_route()

    @property
    def zone_endpoint(self) -> str:
        return self.endpoint or naming.zone_endpoint(ZONE, NAMESPACE, scheme=self.first_scheme)

    def schemes(self, name: str) -> tuple[str, ...]:
        """What a server's API port takes. The first one is in its endpoint."""
        config = self.objects.get(("Pod", name), {}).get("config", "")
        if self.level > FLOOR:
            return ("https",)
        if "ALLOW_HTTP" in config:
            return ("http", "https")
        return ("https",) if "API_TLS" in config else ("http",)

    def _check_forwarding(self) -> None:
        taken = {self.schemes(name) for name in self.running()}
        if {("http",), ("https",)} <= taken:
            raise ViolationError("one server takes only HTTP, and another only HTTPS")

    def _check_scheme(self, address: ApiAddress) -> None:
        scheme = "http" if address.authority is None else "https"
        if ("Pod", str(self.leader)) in self.objects and scheme not in self.schemes(self.leader):
            self._refuse(f"{self.leader} is called by {scheme}")

    def _findings_of(self, name: str) -> list[Finding] | None:
        return self.findings.get(name, []) if name in self.running() else None

    def _rival(self, member: RaftMember) -> choice.Rival:
        findings = self.findings.get(member.name, [])
        return choice.Rival(member.id, findings, is_ready=self._runs(member))

    def _hand_over_if_impaired(self) -> None:
        """Let the daemon's own rules decide."""
        leader, now = str(self.leader), self.now.timestamp()
        others = {it.id: it.name for it in self.voters() if it.name != leader}
        self._choice = choice.choose(
            choice.Situation(
                now,
                self._findings_of(leader) or (),
                [self._rival(it) for it in self.voters() if it.name != leader],
                despite=self.kept.get(leader, ()),
                transfers=self.automatic_transfers,
                fitter_since=self._choice.fitter_since,
            )
        )
        if self._choice.to is not None:
            causes = tuple(map(cause, self._findings_of(leader) or ()))
            self.automatic_transfers.append(choice.Attempt(now, causes))
            self._lead(others[self._choice.to])

    def _lead(self, name: str) -> None:
        self.leader, self.term, self._choice = name, self.term + 1, choice.Choice()
        self._leading_pod = self._uid(name)

    def overview(self, name: str) -> dict[str, Any] | None:
        """``fitness`` in a server's ``/status``."""
        if self._findings_of(name) is None:
            return None
        names = [each.name for each in self.members]
        return overview(
            {each: self._findings_of(each) for each in names},
            kept=self.kept,
            stays=self._choice.stays,
        )

    def _known_level(self, name: str) -> int:
        return self.known_levels.get(self.objects["Pod", name]["image"], FLOOR)

    def _version(self, name: str) -> Version | None:
        return Version.of_image(self.objects["Pod", name]["image"])

    def _is_closed(self, name: str) -> bool:
        version = self._version(name)
        return self.level < FLOOR and version is not None and version.release >= (0, 8)

    def _raise_level(self) -> None:
        """Convert a closed zone, or raise the level once every member knows the next."""
        known = {m.name: self._known_level(m.name) for m in self.members if self._runs(m)}
        if min(known.values()) < self.level:
            raise ViolationError("a former release is started, and there is no way back to it")
        if closed := [name for name in known if self._is_closed(name)]:
            if len(closed) < len(known):
                raise ViolationError("a zone below the floor is upgraded server by server")
            self.conversion_takes -= 1
            if self.conversion_takes <= 0:
                self.level = FLOOR
        elif len(known) == len(self.members) and not self.is_level_held:
            self.level = min(known.values())

    def _runs(self, member: RaftMember) -> bool:
        return member.name in self.running()

    def _write_route(self) -> None:
        live = self.objects.get(("EndpointSlice", naming.leader_slice_name(ZONE)))
        pod = self.objects.get(("Pod", str(self.leader)))
        if live is None or pod is None:
            return
        annotations = live["metadata"].setdefault("annotations", {})
        if int(annotations.get(naming.TERM_ANNOTATION, 0)) > self.term:
            return
        annotations[naming.TERM_ANNOTATION] = str(self.term)
        annotations[naming.LEADER_ANNOTATION] = self.leader
        live["endpoints"] = [{"addresses": [pod["status"]["podIP"]]}]

    def ready_servers(self) -> set[str]:
        if self.leader is None:
            return set()
        ready = {name for name in self.running() if self.disks[name].initialised}
        return {name for name in ready if not self._is_closed(name)}

    # ZoneApi

    async def read_reports(self, addresses: dict[str, str]) -> dict[str, ServerReport]:
        self._begin(f"read status of {', '.join(sorted(addresses))}")
        self._end()
        return {
            name: self._report(name)
            for name, address in addresses.items()
            if name in self.running() | self.fenced()
            and self.objects[("Pod", name)]["status"]["podIP"] == address
        }

    async def read_endpoint(self, address: ApiAddress, session: str) -> str:
        self._begin("read the zone's endpoint")
        if session != self.session:
            raise ZoneRefused("User couldn't be authenticated, aborting call.")
        if self.leader is None:
            raise ZoneUnreachable("no leader")
        self._check_scheme(address)
        self._end()
        return self.zone_endpoint

    async def read_data_migrations(self, address: ApiAddress, session: str) -> tuple[str, ...]:
        self._begin("read the data migrations")
        self._check_call(address, session)
        self._end()
        return self.data_migrations

    async def set_endpoint(self, address: ApiAddress, session: str, *, endpoint: str) -> None:
        self._begin("set the zone's endpoint", writes=True)
        self._check_call(address, session)
        self.endpoint = endpoint
        self._end()

    async def add_server(
        self, address: ApiAddress, session: str, *, name: str, endpoint: str, peer: str
    ) -> None:
        self._begin(f"add server {name}", writes=True)
        self._check_call(address, session)
        scheme, _, rest = endpoint.partition("://")
        assert scheme in self.schemes(str(self.leader))
        assert rest == f"{name}.{ZONE}-servers.{NAMESPACE}.svc:2633/RPC2"
        assert peer == f"{name}.{ZONE}-servers.{NAMESPACE}.svc:2635"
        if any(member.name == name for member in self.members):
            self._refuse(f"{name} was added twice")
        if self._unsettled or any(not member.voter for member in self.members):
            self._refuse("two changes of the server set in flight")
        self.members.append(self._new_member(name))
        self._unsettled = self.commit_takes
        self._end()

    async def delete_server(self, address: ApiAddress, session: str, *, server_id: int) -> None:
        self._begin(f"delete server {server_id}", writes=True)
        self._check_call(address, session)
        gone = [member for member in self.members if member.id == server_id]
        if not gone:
            raise ZoneRefused("SERVER not found in zone")
        if self._unsettled:
            self._refuse("two changes of the server set in flight")
        rest = [m for m in self.voters() if m.id != server_id]
        if not self.has_quorum(rest, without=gone[0].name):
            raise ViolationError(f"removing {gone[0].name} costs the quorum")
        self.members = [member for member in self.members if member.id != server_id]
        if self.leader == gone[0].name:
            self.run_raft()
        self._unsettled = self.commit_takes
        self._end()

    async def transfer_leadership(
        self, address: ApiAddress, session: str, *, server_id: int
    ) -> int:
        self._begin(f"hand over to {server_id}", writes=True)
        self._check_call(address, session)
        heirs = [
            m
            for m in self.voters()
            if m.name in self.running() and self._has(m) and server_id in {-1, m.id}
        ]
        heirs = [m for m in heirs if m.name != self.leader or m.id == server_id]
        if not heirs:
            raise ZoneRefused(f"Server {server_id} is not a member of this zone")
        heirs.sort(key=lambda it: choice.rank(self._rival(it)))
        self.kept = {name: it for name, it in self.kept.items() if name == heirs[0].name}
        if heirs[0].name != self.leader:
            self._lead(heirs[0].name)
            self.hand_overs += 1
            if self.hook_works:
                self._write_route()
        self._end()
        return heirs[0].id

    async def keep_leader(
        self, address: ApiAddress, session: str, *, server_id: int, despite: Sequence[str]
    ) -> None:
        await self.transfer_leadership(address, session, server_id=server_id)
        self.kept = {str(self.leader): tuple(sorted(despite))}

    async def release_leader(self, address: ApiAddress, session: str) -> None:
        self._begin("release the leader", writes=True)
        self._check_call(address, session)
        self.kept = {}
        self._end()

    async def set_receiver(
        self, address: ApiAddress, session: str, *, name: str, url: str | None, source: str = ""
    ) -> None:
        self._begin("set a receiver", writes=True)
        self._check_call(address, session)
        if self.is_standby or self.level <= FLOOR or address.authority is None:
            raise ViolationError("a zone got a receiver before it can, or over HTTP")
        if url is None:
            del self.receivers[name]
        elif receivers.NAME.fullmatch(name) and receivers.URL.fullmatch(url) and source:
            self.receivers[name] = url, source
        else:
            raise ViolationError("a zone got an invalid receiver")
        self._end()

    async def set_public_certificate(
        self, address: ApiAddress, session: str, *, pair: tuple[str, str] | None
    ) -> None:
        self._begin("set the public certificate", writes=True)
        self._check_call(address, session)
        if self.is_standby or self.level <= FLOOR or address.authority is None:
            raise ViolationError("a zone got a public certificate before it can, or over HTTP")
        now = int(self.now.timestamp())
        try:
            stored = pair and reading.read(*pair, AttributeCipher("k" * 32), now)
        except Failure as failure:
            raise ZoneRefused(failure.text) from None
        self.public_certificate = stored and PublicCertificate(
            frozenset(stored.fingerprints), datetime.fromisoformat(stored.not_after)
        )
        self._end()

    async def hold_level(self, address: ApiAddress, session: str, *, held: bool) -> None:
        self._begin(f"hold the level: {held}", writes=True)
        self._check_call(address, session)
        self.is_level_held = held
        self._end()

    async def join_federation(
        self, address: ApiAddress, session: str, *, token: str, keep_accounts: bool = False
    ) -> None:
        self._begin("join the federation", writes=True)
        self._check_call(address, session)
        if self.is_standby:
            raise ViolationError("a standby was told to join")
        if token not in self.tokens:
            raise ZoneRefused("The token is unknown")
        self.zone_id, self.place = 100, ReportedFederation("slave", is_in_step=True)
        self.joins.append((token, keep_accounts))
        self._end()

    async def read_companion_access(self, address: ApiAddress, session: str) -> ZoneAnswer:
        self._begin("read serveradmin's credentials")
        if session != self.session:
            raise ZoneRefused("User couldn't be authenticated, aborting call.")
        self._check_scheme(address)
        hashed = hashlib.sha256((self.changed_password or SERVICE_PASSWORD).encode()).hexdigest()
        known = "" if self.changed_password else SERVICE_PASSWORD
        self._end()
        return ZoneAnswer({self.zone_id: ("OpenNebula", self.zone_endpoint)}, hashed, known)

    async def promote_standby(self, address: ApiAddress, session: str, *, mode: str) -> None:
        self._begin(f"promote the standby: {mode}", writes=True)
        self._check_call(address, session)
        self.is_standby = False
        self._end()

    def _refuse(self, reason: str) -> None:
        """Refuse a late call. Any other call is a bug, since the operator should have checked."""
        if self.is_late:
            raise ZoneRefused(reason)
        raise ViolationError(reason)

    def _check_call(self, address: ApiAddress, session: str) -> None:
        assert session.startswith("oneadmin:")
        if session != self.session:
            raise ZoneRefused("User couldn't be authenticated, aborting call.")
        if address.zone_id != self.zone_id:
            self._refuse(f"zone {self.zone_id} was called as zone {address.zone_id}")
        if self.refusal:
            raise self.refusal_kind(self.refusal)
        if self.leader is None or not self.has_quorum():
            raise ZoneUnreachable("no leader")
        pod = self.objects.get(("Pod", self.leader))
        if pod is None or pod["status"]["podIP"] != address.address:
            raise ZoneRefused("not the leader")
        if self._is_closed(self.leader):
            self._refuse("a closed zone was called")
        self._check_scheme(address)

    # What the operator must not do to Kubernetes

    def check_resize(self, replicas: int) -> None:
        """A pod may go only when its server is no member any more."""
        live = self.objects.get(("StatefulSet", ZONE))
        # A recreated StatefulSet adopts the existing pods, and deletes surplus ones.
        there = [int(name.rpartition("-")[2]) for kind, name in self.objects if kind == "Pod"]
        before = live["spec"]["replicas"] if live is not None else max(there, default=-1) + 1
        if self.is_confirmed() and replicas == 0:
            assert live is not None
            policy = live["spec"]["persistentVolumeClaimRetentionPolicy"]
            if policy["whenScaled"] != "Retain":
                raise ViolationError("the volumes go with their pods")
            return
        if self.objects[(naming.KIND, ZONE)]["spec"].get("hibernated"):
            if replicas < before - 1 and not self.is_late:
                raise ViolationError(f"hibernating, {before} pods became {replicas} at once")
            return
        for member in self.members:
            ordinal = naming.server_ordinal(ZONE, member.name)
            if ordinal is not None and replicas <= ordinal < before:
                raise ViolationError(f"the pod of member {member.name} was taken")

    def is_confirmed(self) -> bool:
        """Whether a user wants the zone to be rebuilt."""
        return any(
            live["spec"].get("confirm")
            for (kind, _), live in self.objects.items()
            if kind == naming.TASK_KIND
        )

    def check_delete_claim(self, name: str) -> None:
        if self.is_confirmed() and not self.disks[name].initialised:
            return
        if any(member.name == name for member in self.members):
            raise ViolationError(f"the volume of member {name} is deleted")
        tasks = [live for (kind, _), live in self.objects.items() if kind == naming.TASK_KIND]
        spec = self.objects[naming.KIND, ZONE]["spec"]
        policy = spec.get("storage", {}).get("persistentVolumeClaimRetentionPolicy", {})
        if policy.get("whenScaled") == "Delete" and int(name[-1]) >= spec["replicas"]:
            return
        if not any(live["spec"].get("server") == name for live in tasks):
            raise ViolationError(f"nobody asked to replace {name}")
        self.replaced.add(name)

    def check_growth(self, name: str, size: str) -> None:
        """One server at a time, the leader's volume last, and no other server away meanwhile."""
        if self.is_late:
            return
        others = [each.name for each in self.members if each.name != name]
        if any(self._is_growing(each) for each in others):
            raise ViolationError(f"the volume of {name} grows beside another")
        small = [each for each in others if amount(self._capacity(each)) < amount(size)]
        if name == self.leader and small:
            raise ViolationError(f"the leader's volume grows before those of {small}")
        away = sorted(set(others) - self.running())
        if away:
            raise ViolationError(f"the volume of {name} grows while {away} are away")

    def check_orphaning(self) -> None:
        """Check that the StatefulSet owns no PVC, and that no volume still has to grow."""
        claims = [live for (kind, _), live in self.objects.items() if kind.endswith("VolumeClaim")]
        owners = [it for claim in claims for it in claim["metadata"].get("ownerReferences", ())]
        if any(owner["kind"] == "StatefulSet" for owner in owners):
            raise ViolationError("volumes go with the StatefulSet")
        if not self.is_late and any(each.name not in self.running() for each in self.members):
            raise ViolationError("the StatefulSet is deleted while a server is away")

    def check_patch(self, name: str, change: dict[str, Any]) -> None:
        mark = change["metadata"]["annotations"].get(naming.FENCED_ANNOTATION)
        if mark == "true" and not self.has_quorum(without=name):
            raise ViolationError(f"fencing {name} costs the quorum")

    def check_delete(self, name: str) -> None:
        if name in self.fenced():
            raise ViolationError(f"{name} is fenced, and its pod deleted")
        takes_part = name in self.running()
        if takes_part and len(self.voters()) > 1 and not self.has_quorum(without=name):
            raise ViolationError(f"deleting {name} costs the quorum")
        if takes_part and any(not member.voter for member in self.members):
            raise ViolationError(f"deleting {name} while another server catches up")
        heirs = [each.name for each in self.voters() if each.name != name]
        can_hand_over = not all(self.findings.get(each) for each in heirs)
        if takes_part and name == self.leader and can_hand_over and not self.is_late:
            raise ViolationError(f"deleting {name}, which leads, without a hand-over")

    def _report(self, name: str) -> ServerReport:
        disk = self.disks[name]
        ids = {member.name: member.id for member in self.members}
        is_leader = name == self.leader
        knows = disk.initialised
        return ServerReport(
            name=name,
            zone_uuid=disk.zone_uuid,
            server_id=ids.get(name) if knows else None,
            state=self._state(name),
            term=self.term if knows else 0,
            leader_id=(ids.get(self.leader or "") if name not in self.fenced() else -1)
            if knows
            else None,
            commit=10 if knows else 0,
            log_index=disk.commit,
            log_term=self.term if knows else 0,
            serving=is_leader,
            initialised=knows,
            configuration_committed=not self._unsettled,
            certificates=self._certificates_of(name),
            level=self._level_of(name),
            version=str(self._version(name) or ""),
            closed="the zone is converted" if knows and self._is_closed(name) else "",
            credentials=self.protection,
            public_certificate=self.public_certificate,
            receivers=tuple((key, it[1]) for key, it in sorted(self.receivers.items())),
            history=f"rebuild-{len(self.rebuilds)}",
            fitness=reported(self.overview(name)),
            zone_id=self.zone_id,
            federation=self.place,
            activation="inactive" if self.is_standby else "active",
            standby=ReportedStandby("history", 1, True) if self.is_standby and is_leader else None,
            members=tuple(self._member(each, is_leader) for each in self.members) if knows else (),
        )

    def _level_of(self, name: str) -> ReportedLevel:
        held = self.is_level_held if name == self.leader else None
        return ReportedLevel(self.level, self._known_level(name), held)

    def _state(self, name: str) -> str:
        if name in self.fenced():
            return "fenced"
        return "leader" if name == self.leader else "follower"

    def _certificates_of(self, name: str) -> dict[str, ReportedCertificate]:
        loaded = self.loaded.get(self._uid(name))
        return loaded.report() if loaded is not None else {}

    def _member(self, member: RaftMember, told_by_leader: bool) -> Member:
        is_up = member.name in self.running()
        # The last contact stays the same while the server is down.
        away = (self.now - LONG_AGO).total_seconds()
        return Member(
            id=member.id,
            name=member.name,
            endpoint=f"{self.schemes(member.name)[0]}://x/RPC2",
            voter=member.voter,
            lag=(0 if member.voter else 500) if told_by_leader else None,
            last_contact_seconds=(0.1 if is_up else away) if told_by_leader else None,
        )

    def _new_member(self, name: str, *, voter: bool = False) -> RaftMember:
        self._ids += 1
        return RaftMember(self._ids - 1, name, voter)
