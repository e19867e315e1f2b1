"""Which courses of events give which messages, and which give none."""

from dataclasses import replace

import pytest

from oned.fitness import impairments, problems
from oned.fitness.overview import Overview, Server, Shown, State
from oned.resources.notifications import incidents, messages
from oned.resources.notifications.incidents import Incident
from oned.resources.notifications.ledgers import Delivery, Entry, Ledger, News, Tally
from oned.resources.notifications.watch import Watch
from oned.resources.problems.affected import Affected, summarize

NAMES = ("s0", "s1", "s2")
EPOCH = 1_800_000_000
BACKUP = problems.BACKUP.concern("The backup has failed")
FULL = Shown.of(impairments.DATABASE.found("cannot write its database, which is full"))


class Zone:
    """Three servers with a watch each, and one receiver. Time passes in ``run``."""

    def __init__(self):
        self.now = 0
        self.leader = "s0"
        self.watches = {name: Watch(0) for name in NAMES}
        self.watching = NAMES  # Fewer are faster.
        self.learners = set()
        self.problems = {name: [] for name in NAMES}
        self.impairments = dict.fromkeys(NAMES, ())
        self.dead_hosts = []
        self.ledger = Ledger()
        self.sent = []

    def view(self, own):
        hosts = [Affected(problems.HOST_DOWN, "host", it, "is down") for it in self.dead_hosts]
        shared = [problems.concern_of(summarize(hosts), "")] if hosts else []
        servers = []
        for number, name in enumerate(NAMES):
            server = Server(number, name, name not in self.learners, False, State.UNREACHABLE)
            if name in self.watches:
                server = replace(
                    server,
                    leads=name == self.leader,
                    state=State.IMPAIRED if self.impairments[name] else State.FIT,
                    impairments=self.impairments[name],
                    problems=(*self.problems[name], *shared),
                    can_write=FULL not in self.impairments[name],
                )
            servers.append(server)
        return Overview(own, tuple(servers))

    def run(self, seconds):
        """Return the messages of the next seconds."""
        before = len(self.sent)
        for _ in range(seconds):
            self.now += 1
            for name in self.watches.keys() & self.watching:
                watch, objects = self.watches[name], {"host_down": self.dead_hosts}
                watch.observe(self.now, self.view(name), objects, leads=name == self.leader)
            sender = self.leader or min(self.watches)
            watch, wall, leads = self.watches[sender], EPOCH + self.now, bool(self.leader)
            if news := watch.plan("r", self.ledger, wall, leads=leads):
                origin = messages.Origin("prod", "cloud.example.org", sender)
                self.sent.append(messages.write(news, origin, has_leader=leads))
                self.ledger = self.ledger.after([Delivery("r", sender, wall * 1000, news)])
                watch.note_sent("r")
        return self.sent[before:]

    def one(self, seconds=60):
        """Return the only message within so many seconds, after which there is silence."""
        (message,) = self.run(seconds)
        assert self.run(120) == []
        return message

    def kill(self, name):
        del self.watches[name]
        if len(self.watches) < 2:
            self.leader = None
        elif self.leader == name:
            self.leader = min(self.watches)
            self.happen(incidents.FAILOVER, f"{self.leader} has taken over from {name}")

    def stop(self, name):
        for watch in self.watches.values():
            watch.hear(name, self.now, is_stopping=True)
        if self.leader == name:
            self.leader = min(self.watches.keys() - {name})
        self.kill(name)

    def start(self, name):
        for watch in self.watches.values():
            watch.hear(name, self.now, is_stopping=False)
        self.watches[name] = Watch(self.now)
        self.leader = self.leader or name

    def happen(self, kind, text):
        self.ledger = self.ledger.with_incidents([Incident(kind, text, EPOCH + self.now)])

    def report(self, *concerns):
        self.problems = {name: list(concerns) for name in NAMES}


@pytest.fixture
def zone():
    zone = Zone()
    assert zone.run(10) == []
    return zone


def test_a_killed_leader_is_one_message_and_its_return_another(zone):
    zone.kill("s0")
    message = zone.one()
    assert message.title.startswith("[prod] One more failure stops the zone")
    assert message.title.endswith("(and 2 more)")
    assert message.tone == "failure"
    for part in ("s0 is down", "What to do: Start it", "s1 has taken over", "cloud.example.org"):
        assert part in message.body
    zone.start("s0")
    message = zone.one()
    assert (message.tone, "Ended: s0 is down" in message.body) == ("success", True)
    assert zone.ledger.told == {}


def test_a_leader_that_is_back_at_once_is_only_a_failover(zone):
    zone.kill("s0")
    zone.run(4)
    zone.start("s0")
    assert zone.one().title == "[prod] s1 has taken over from s0"


def test_a_zone_without_a_quorum_calls_once(zone):
    zone.report(BACKUP)
    zone.one()
    zone.kill("s1")
    zone.kill("s2")
    zone.report()
    body = zone.one().body
    assert ("refuses changes" in body, "view of s0" in body, "Ended" in body) == (True, True, False)
    zone.dead_hosts = [1]
    assert zone.run(600) == []
    zone.dead_hosts = []
    zone.start("s1")
    assert zone.run(6) == []
    zone.start("s2")
    body = zone.one().body
    assert ("Ended: The zone refuses changes" in body, "Ended: The backup" in body) == (True, True)


def test_a_full_disk_is_one_message_although_the_leader_changes(zone):
    zone.impairments["s0"] = (FULL,)
    zone.run(2)
    zone.leader = "s1"
    assert "s0 cannot write its database" in zone.one().body
    zone.impairments["s0"] = ()
    assert zone.one().tone == "success"


def test_a_hundred_hosts_that_die_in_half_a_minute_are_one_message(zone):
    for number in range(100):
        zone.dead_hosts.append(number)
        zone.happen(incidents.FENCED, f"Host {number} was powered off")
        assert zone.run(number % 4 == 0) == []
    body = zone.one(35).body
    assert ("and 91 more" in body, "And 92 more like these" in body) == (True, True)
    assert len(body) < 1000
    while zone.dead_hosts:
        assert zone.run(zone.dead_hosts.pop() % 5 == 0) == []
    assert zone.one().tone == "success"


def test_a_host_that_is_down_hides_no_other(zone):
    zone.dead_hosts = [1]
    zone.one()
    assert zone.run(900) == []
    zone.dead_hosts = [1, 2]
    assert "Problem, changed: Host 1 is down. Also affected: 2" in zone.one().body


def test_a_problem_that_becomes_critical_is_told_again_but_not_a_new_figure(zone):
    zone.report(BACKUP)
    zone.one()
    zone.report(replace(BACKUP, text="The backup has failed 2 times"))
    assert zone.run(120) == []
    zone.report(replace(BACKUP, severity="critical"))
    assert zone.one().body.startswith("Critical, changed")


@pytest.mark.parametrize("after", [0, 5, 13, 19, 21, 50])
def test_a_change_of_leader_neither_repeats_nor_drops_a_message(zone, after):
    zone.report(BACKUP)
    sent = zone.run(after)
    zone.leader = "s2"
    assert len(sent + zone.run(60 - after) + zone.run(200)) == 1
    zone.report()
    sent = zone.run(after)
    zone.leader = "s1"
    assert [each.tone for each in sent + zone.run(200)] == ["success"]


def test_a_problem_does_not_end_because_its_only_witness_is_away(zone):
    zone.problems["s2"] = [BACKUP]
    zone.impairments["s2"] = (Shown.of(impairments.CLOCK.found("has a wrong clock")),)
    zone.one()
    zone.kill("s2")
    assert "Ended" not in zone.one().body
    zone.start("s2")
    assert "clock" not in zone.one().body
    assert set(zone.ledger.told) == {"backup/", "clock/s2"}


def test_a_new_leader_gets_time_to_find_what_only_a_leader_sees(zone):
    zone.problems["s0"] = [BACKUP]
    zone.one()
    zone.problems["s0"], zone.leader = [], "s1"
    assert zone.run(70) == []
    zone.problems["s1"] = [BACKUP]
    assert zone.run(20) == []
    zone.problems["s1"] = []
    assert zone.one(25).tone == "success"


def test_an_hour_of_ordinary_work_gives_no_message(zone):
    for seconds in (20, 280):  # a package's upgrade, and then reboots
        for name in NAMES:
            zone.report(problems.LEVEL_HELD.concern("The zone is held"))
            zone.stop(name)
            zone.run(seconds)
            zone.start(name)
            zone.report(problems.LAGGING.concern("The leader is ahead"))
            zone.run(3)
    # A host is flushed and repaired, so the VMs of the others would have nowhere to go.
    zone.report(problems.VM_BLOCKED.concern("VM 1"), problems.HOST_NOT_EMPTIED.concern("Host 1"))
    zone.run(1800)
    zone.report(problems.ZONE_DISABLED.concern("Disabled"), problems.VM_UNPLACED.concern("VM 2"))
    zone.learners = {"s2"}
    zone.run(200)
    zone.report()
    zone.learners = set()
    for _ in range(8):
        zone.dead_hosts = [3]
        zone.run(8)
        zone.dead_hosts = []
        zone.run(90)
    assert (zone.now > 3600, zone.sent) == (True, [])


def test_a_receiver_is_not_told_of_its_own_failure(zone):
    zone.ledger = Ledger(error="it refused the connection")
    zone.report(problems.RECEIVER.concern("The receiver gets no messages"))
    assert zone.run(100) == []
    zone.ledger = Ledger()
    zone.run(3)
    zone.report()
    zone.run(60)
    assert zone.sent == []


def test_a_stopped_server_that_stays_away_is_reported(zone):
    zone.stop("s2")
    assert zone.run(300) == []
    assert "s2 is down" in zone.one().body


def test_a_planned_restart_excuses_no_later_crash_and_no_lost_quorum(zone):
    zone.stop("s2")
    zone.run(20)
    zone.start("s2")
    zone.run(5)
    zone.kill("s2")
    assert "s2 is down" in zone.one().body
    zone.stop("s1")
    assert "refuses changes" in zone.one().body


@pytest.mark.parametrize(("on", "off"), [(3, 10), (30, 30), (60, 900)])
def test_flapping_is_reported_but_does_not_spam(zone, on, off):
    zone.watching = ["s0"]
    while zone.now < 2 * 3600:
        zone.report(BACKUP)
        zone.run(on)
        zone.report()
        zone.run(off)
    assert 1 <= len(zone.sent) <= 9
    zone.run(1900)
    assert zone.sent[-1].tone == "success"


def test_endless_incidents_are_few_messages_that_count_them_all(zone):
    zone.watching = ["s0"]
    for number in range(360):
        zone.happen(incidents.RESTARTED, f"VM {number} restarts")
        zone.run(10)
    zone.run(1900)
    assert len(zone.sent) <= 5
    assert zone.ledger.incidents[incidents.RESTARTED].told == 360


def test_the_gravest_problem_comes_first(zone):
    missing = Shown.of(impairments.HOOK_SCRIPT.found("cannot run hook 1"))
    zone.impairments = dict.fromkeys(NAMES, (missing,))
    zone.report(BACKUP)
    zone.kill("s0")
    message = zone.one()
    first, second, *_ = message.body.split("\n\n")
    assert message.title.startswith("[prod] One more failure stops the zone")
    assert first.startswith("Critical: One more failure")
    assert second.startswith("Problem: s0 is down")


MINOR = tuple(Entry(name="backup", server=f"s{it}", text="Minor") for it in range(20))
GRAVE = Entry(name="no_quorum", is_critical=True, text="Grave")
FAILOVER = {incidents.FAILOVER: Tally(1, 0, ("Elected",))}
FENCED = {incidents.FENCED: Tally(1, 0, ("Fenced",))}


@pytest.mark.parametrize(
    ("news", "subject", "tone"),
    [
        (News(begun=MINOR, changed=(GRAVE,)), "Grave", "failure"),
        (News(ended=MINOR, incidents=FAILOVER | FENCED), "Fenced", "warning"),
        (News(ended=MINOR, incidents=FAILOVER), "Elected", "warning"),
        (News(ended=(*MINOR, GRAVE), incidents=FAILOVER), "Ended: Grave", "success"),
    ],
)
def test_the_gravest_news_gives_the_title_and_is_never_cut_off(news, subject, tone):
    message = messages.write(news, messages.Origin("prod", "", "s0"))
    assert message.title.startswith(f"[prod] {subject} (and")
    assert (message.tone, subject in message.body) == (tone, True)
