"""What the servers report as lacking becomes one notice."""

from oned.fitness import problem_list, problems, production
from oned.fitness.impairments import CLEARTEXT
from oned.fitness.overview import Overview, Server, Shown, State

STEP = "Run 'oned harden'."
HTTP = problems.PLAIN_HTTP.found("The API accepts plain HTTP", remedy=STEP)
RETENTION = problems.NO_RETENTION.found("Old records have no retention", remedy=STEP)
UNSEALED = problems.UNSEALED.found("Not every server seals its backups", remedy=STEP)
LOCAL = problems.BACKUPS_LOCAL.found("They are here")
KEY = problems.RECOVERY_KEY.found("It is here")


def zone(*findings_by_server, cleartext=()):
    servers = (
        Server(
            number,
            name := f"s{number}",
            True,
            not number,
            State.FIT,
            (Shown.of(CLEARTEXT.found("receives passwords")),) * (name in cleartext),
            problems=tuple(problems.concern_of(finding, name) for finding in findings),
        )
        for number, findings in enumerate(findings_by_server)
    )
    return Overview("s0", tuple(servers))


def test_servers_that_differ_cause_one_notice_with_one_step():
    (notice,) = problem_list.standing(zone([UNSEALED], [RETENTION, LOCAL], [RETENTION, HTTP]))
    assert (notice.name, notice.severity, notice.failover) == ("not_production", "notice", False)
    assert notice.text == (
        "The zone is not ready for production: the API accepts plain HTTP; not every server seals"
        " its backups; old records have no retention"
    )
    assert notice.remedy == STEP


def test_plain_requests_are_part_of_the_notice_and_still_concern_a_failover():
    view = zone([HTTP], [HTTP], [HTTP], cleartext=("s1", "s2"))
    (notice,) = problem_list.standing(view)
    assert notice.text.endswith("plain HTTP, which other machines have lately sent to s1, s2")
    assert notice.failover
    lacks = production.lacks(problem_list.gather(view))
    assert [(lack.name, lack.server) for lack in lacks] == [
        *(("plain_http", ""), ("cleartext", "s1"), ("cleartext", "s2"))
    ]


def test_plain_requests_to_a_zone_with_https_are_listed_apart():
    listed = problem_list.standing(zone([UNSEALED], [], [], cleartext=("s0",)))
    assert [concern.name for concern in listed] == ["cleartext", "not_production"]


def test_a_production_zone_lists_only_what_a_person_must_do():
    listed = problem_list.standing(zone([KEY, LOCAL], [LOCAL], [LOCAL]))
    assert [concern.name for concern in listed] == ["backups_local", "recovery_key"]
