"""Orders on a host: the fencing token and the journal."""

from proof.mutants.faults import AGENT, ATTEMPT, CONTROLLER, DISKS, JOURNAL, LEADER_TOKEN, MACHINES
from proof.mutants.mutant import CLOUD, Edit, Mutant

MUTANTS = (
    Mutant(
        "lower-term-accepted",
        "A host rejects a leader of a lower term.",
        (Edit(LEADER_TOKEN, 'term < stored["term"]', "term < 0"),),
        runs=CLOUD,
    ),
    Mutant(
        "token-without-the-term",
        "Each leader has a higher token than the one before.",
        (Edit(CONTROLLER, "term=self._term)", "term=1)"),),
        runs="resume/leader-killed",
    ),
    Mutant(
        "restored-zone-rejected",
        "A host accepts a restored zone, whose term may be lower.",
        (Edit(LEADER_TOKEN, 'history == stored["history"] and term', "term"),),
        runs=CLOUD,
    ),
    Mutant(
        "former-history-accepted",
        "A host that obeys a restored zone rejects the former one.",
        (
            Edit(
                LEADER_TOKEN,
                'raise TakenOver(message, stored["history"], successor)',
                "pass",
            ),
        ),
        runs=CLOUD,
    ),
    Mutant(
        "token-checked-only-on-arrival",
        "A host checks the token again just before it starts a domain.",
        (Edit(ATTEMPT, "        await self.leader.check()\n", ""),),
        runs="resume/leader-killed",
    ),
    Mutant(
        "rename-without-a-check",
        "A host checks the token again before a disk gets its name.",
        (
            Edit(
                DISKS,
                "        await attempt.check()\n        await files.rename",
                "        await files.rename",
            ),
        ),
        runs="terminate-persistent/leader-killed",
    ),
    Mutant(
        "each-term-has-its-own-lock",
        "A new leader's agent waits for what an older term still runs.",
        (Edit(JOURNAL, "{self._locks}.work", "{self._locks}.{self._leader.token}"),),
        runs="resume/leader-killed",
    ),
    Mutant(
        "each-order-has-its-own-lock",
        "An order waits until the one that it cancels has stopped.",
        (Edit(JOURNAL, "{self._locks}.work", "{self._locks}.{self._order['id']}"),),
        runs="recover-failure",
    ),
    Mutant(
        "fenced-boot-counts-as-issued",
        "A boot that a new leader has prevented is left to that leader.",
        (Edit(MACHINES, '        await attempt.note("issued", False)\n', ""),),
        runs="resume/leader-killed",
    ),
    Mutant(
        "result-not-journaled",
        "A repeated order gets the first result.",
        (Edit(AGENT, "        await record.finish(result)\n", ""),),
        runs=CLOUD,
    ),
    Mutant(
        "journal-not-synced",
        "What a host has written to its journal survives a power failure.",
        (
            Edit(
                JOURNAL,
                "files.replace(self._system, self._path, after)",
                "self._system.write(self._path, after)",
            ),
        ),
        runs="resume/power-lost",
    ),
    Mutant(
        "start-not-journaled",
        "A boot is in the journal before it happens, so that it happens once.",
        (Edit(MACHINES, '    await attempt.note("issued", True)\n', ""),),
        runs="resume/power-lost",
    ),
    Mutant(
        "interrupted-reboot-repeated",
        "A guest is rebooted once, even when its agent is killed.",
        (Edit(MACHINES, "    require_not_issued(attempt)\n    if not await", "    if not await"),),
        runs="reboot/agent-killed",
    ),
    Mutant(
        "lost-journal-means-not-done",
        "A host that lost its journal does not know what it has done.",
        (Edit(MACHINES, 'if attempt.entry["first"]:', "if False:"),),
        runs="resume/journal-lost",
    ),
    Mutant(
        "lower-sequence-accepted",
        "A host rejects an order that arrives after a later one of its VM.",
        (Edit(JOURNAL, 'entry["sequence"] >= sequence', 'entry["sequence"] == sequence'),),
        runs="recover-unreachable",
    ),
    Mutant(
        "libvirt-down-means-off",
        "A host that cannot ask libvirt does not say that a VM is off.",
        (
            Edit(
                MACHINES,
                "    return (await system.domains()).get(",
                "    with suppress(Unavailable):\n        return (await system.domains()).get(",
            ),
        ),
        runs="libvirt-down",
    ),
)
