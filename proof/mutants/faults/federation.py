"""Federation: shared rows converge, a lost write is reported, and what was revoked stays so."""

from proof.mutants.mutant import FEDERATION, Edit, Mutant

_FORWARDING = "oned.federation.forwarding"
_COPYING, _PROMOTION, _SERVING, _STATUS = (
    f"oned.resources.federation.{name}" for name in ("copying", "promotion", "serving", "status")
)
_SURVEYOR = "oned.federation.recovery"
_DENIALS, _FINDINGS, _RECOVERY = (
    f"oned.resources.federation.{name}" for name in ("denials", "findings", "recovery")
)


def _mutant(name: str, breaks: str, module: str, old: str, new: str) -> Mutant:
    return Mutant(name, breaks, (Edit(module, old, new),), runs=FEDERATION)


MUTANTS = (
    _mutant(
        "snapshot-keeps-deleted-rows",
        "A snapshot deletes the shared rows that the master lacks.",
        *(_COPYING, "(*dict.fromkeys(surplus).items(), *sent.items())", "sent.items()"),
    ),
    _mutant(
        "cursor-of-another-branch-continued",
        "A zone that has records of a former master gets a snapshot.",
        _SERVING,
        "asked.cursor.sequence >= branch.start and log.has(reader, asked.cursor)",
        "True",
    ),
    _mutant(
        "deposed-master-stays",
        "A master that hears of a newer epoch becomes a slave.",
        *(_PROMOTION, "if heard == known or ", "if not own.is_slave or heard == known or "),
    ),
    _mutant(
        "handover-to-a-lagging-slave",
        "A planned promotion loses no write.",
        *(_PROMOTION, " and cursor == head:", ":"),
    ),
    _mutant(
        "first-lost-write-not-reported",
        "Every write that the new master lacks is reported.",
        *(_STATUS, "record.sequence > in_common and", "record.sequence > in_common + 1 and"),
    ),
    _mutant(
        "trimmed-lost-writes-not-reported",
        "Lost writes are reported even if the log no longer has them.",
        *(_STATUS, "if last_unknown > in_common and", "if False and"),
    ),
    _mutant(
        "forced-master-skips-no-ids",
        "A master by force gives out no ID that the old one has used.",
        *(_PROMOTION, "counters.raise_to(name, block * BLOCK)", "counters.raise_to(name, 0)"),
    ),
    _mutant(
        "two-masters-share-a-block",
        "Two zones that are promoted at once give out different IDs.",
        *(_PROMOTION, "block += (slot - block) % ZONES_MAX", "pass"),
    ),
    _mutant(
        "lost-reply-is-a-failure",
        "A forwarded call that may have run is not reported as failed.",
        *(_FORWARDING, "if error.may_have_run and not is_inquiry:", "if False:"),
    ),
    _mutant(
        "answered-before-it-is-copied",
        "A slave answers a shared write once it has the result.",
        *(_FORWARDING, "status.sequence(database.reader) >= done.head", "True"),
    ),
    _mutant(
        "lost-writes-not-reported",
        "An acknowledged shared write survives, or is reported.",
        *(_COPYING, "if branch := copy.branch:", "if not (branch := copy.branch or 1):"),
    ),
    _mutant(
        "restored-master-takes-no-rows",
        "A restored master takes the newer rows of its slaves.",
        *(_SURVEYOR, "elif survey.rows or survey.newest != survey.own:", "elif False:"),
    ),
    _mutant(
        "silent-slave-not-awaited",
        "A restored master waits for an administrator while a slave is silent.",
        *(_FINDINGS, "if zone not in state.without", "if False"),
    ),
    _mutant(
        "restored-master-merges-no-expulsions",
        "A restored master learns of the expulsions that its slaves know.",
        _RECOVERY,
        "expulsions.learn(call, [*heard, *map(membership.digest, certificates)])",
        "pass",
    ),
    _mutant(
        "restore-ignores-former-expulsions",
        "A restore keeps the expulsions that the replaced database knows.",
        *(
            _PROMOTION,
            "keys.carried(own, later.own), digests)",
            "keys.carried(own, later.own), ())",
        ),
    ),
    _mutant(
        "snapshot-hands-over-objects",
        "No object passes to another account that has its owner's ID.",
        *(_COPYING, "owners.check(call.reader, wanted)", "pass"),
    ),
    Mutant(
        "denial-dropped-unsent",
        "What a cut-off slave has revoked stays revoked.",
        (
            Edit("oned.federation.denials", "await self._send(sent)", "pass"),
            Edit(_DENIALS, "if user is None or not denial.is_due(user):", "if True:"),
        ),
        runs=FEDERATION,
    ),
    _mutant(
        "standby-keeps-its-primarys-key",
        "Other zones refuse the zone that a standby has replaced.",
        *("oned.resources.zone.standby.methods", "keys.replace(draft)", '""'),
    ),
    Mutant(
        "enabling-revives-tokens",
        "Enabling a user revives none of their tokens.",
        (
            Edit("oned.model.accounts.denials", "in (ACCOUNT, ALL_TOKENS, ", "in (ALL_TOKENS, "),
            Edit(
                "oned.resources.accounts.revocations",
                "if user.admits(token) == before.admits(token) or",
                "if True or",
            ),
        ),
        runs=FEDERATION,
    ),
    Mutant(
        "snapshot-ignores-unique-names",
        "A snapshot completes although objects exchange their names.",
        (Edit(_COPYING, "if row and part.unique:", "if row and part.unique and not wanted:"),),
        runs="tests/oned/federation/test_replication.py"
        "::test_a_snapshot_is_complete_although_names_move_meanwhile",
    ),
)
