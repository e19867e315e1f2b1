"""The cleaner drops connections to dead servers, and no others."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from onezone_operator.cleaner.decisions import (
    FORGET_SECONDS,
    FROZEN_ROUNDS,
    SILENT_PROBES,
    UNANSWERED_SECONDS,
    Address,
    Cleaner,
    Flow,
    State,
)

CLIENT = Address("10.244.1.9", 40000)
SERVICE = Address("10.96.0.5", 2633)
SERVER = Address("10.244.2.7", 2633)
LEADER = Address("10.244.3.7", 2633)

calling = Flow(CLIENT, SERVICE, SERVER, State.OPEN)
attempt = calling._replace(state=State.ATTEMPT)
probe = attempt._replace(service=SERVER)


def knowing(*flows: Flow) -> Cleaner:
    cleaner = Cleaner()
    cleaner.learn(flows, 0)
    return cleaner


def gone_at(cleaner: Cleaner, answers: list[bool]) -> list[int]:
    """Return the probes after which ``SERVER`` is reported as gone."""
    return [at for at, answer in enumerate(answers) if cleaner.probed({SERVER: answer}).gone]


@pytest.mark.parametrize(
    "flow", [attempt, attempt._replace(server=SERVICE)], ids=["to a server", "before any rule"]
)
def test_attempt_without_an_answer_is_routed_again(flow: Flow):
    cleaner = knowing(calling, flow)
    assert not cleaner.stuck([flow], 0)
    assert cleaner.has_attempts
    assert cleaner.stuck([flow], UNANSWERED_SECONDS) == [flow]


def test_attempt_that_was_answered_in_time_is_left_alone():
    cleaner = Cleaner()
    cleaner.stuck([attempt], 0)
    assert not cleaner.stuck([calling], UNANSWERED_SECONDS)
    assert not cleaner.has_attempts


def test_attempt_at_one_certain_server_stays():
    """There is no other server that it could choose."""
    cleaner = knowing(calling)
    cleaner.stuck([probe], 0)
    assert not cleaner.stuck([probe], 60)
    assert not cleaner.has_attempts


@pytest.mark.parametrize("state", [State.OPEN, State.CLOSED])
def test_server_that_falls_silent_is_gone_once(state: State):
    """Once, since a new NetworkPolicy may keep the probes out while clients are served."""
    cleaner = knowing(calling._replace(state=state))
    assert gone_at(cleaner, [True] + [False] * 60) == [SILENT_PROBES]


def test_server_that_comes_back_in_time_keeps_its_connections():
    assert not gone_at(knowing(calling), ([True] + [False] * (SILENT_PROBES - 1)) * 3)


def test_server_that_cannot_be_probed_keeps_its_connections():
    """A NetworkPolicy may let clients in and not this node."""
    assert not gone_at(knowing(calling), [False] * 60)


@pytest.mark.parametrize(
    ("closed", "expected"),
    [
        ([True] + [False] * 60, [FROZEN_ROUNDS]),
        (([True] + [False] * (FROZEN_ROUNDS - 1)) * 3, []),
        ([False] * 60, []),
    ],
    ids=["frozen", "slow", "another program"],
)
def test_server_that_stops_closing_probes_is_frozen_once(closed: list[bool], expected: list[int]):
    cleaner = knowing(calling)
    assert [at for at, each in enumerate(closed) if cleaner.frozen({SERVER: each})] == expected


def test_closed_probes_do_not_keep_a_server_on_the_list():
    cleaner = knowing(calling)
    cleaner.probed({SERVER: True})
    cleaner.own_addresses.add(CLIENT.ip)
    cleaner.learn([probe._replace(state=State.CLOSED)], FORGET_SECONDS)
    assert not cleaner.servers


def test_probes_of_a_dead_server_are_no_reason_for_more():
    cleaner = knowing(calling)
    cleaner.probed({SERVER: True})
    cleaner.learn([probe], FORGET_SECONDS - 1)
    assert cleaner.servers == (SERVER,)
    cleaner.learn([probe], FORGET_SECONDS)
    assert not cleaner.servers


@pytest.mark.parametrize("state", [State.OPEN, State.CLOSED])
def test_server_that_is_gone_is_probed_again_once_it_has_a_new_connection(state: State):
    closed = calling._replace(state=State.CLOSED)
    cleaner = knowing(closed)
    assert gone_at(cleaner, [True] + [False] * SILENT_PROBES)
    assert not cleaner.servers
    cleaner.learn([closed, probe], 10)
    assert not cleaner.servers
    assert not cleaner.needs_flows([])
    again = calling._replace(client=CLIENT._replace(port=40001))
    assert cleaner.needs_flows([again._replace(state=State.ATTEMPT)])
    cleaner.learn([closed, again._replace(state=state)], 20)
    assert gone_at(cleaner, [True] + [False] * SILENT_PROBES)


def test_silent_server_is_probed_while_it_has_an_open_connection():
    """The first probes may have been lost."""
    cleaner = knowing(calling)
    gone_at(cleaner, [False] * 60)
    cleaner.learn([calling], 60)
    assert cleaner.servers == (SERVER,)


def test_table_is_read_only_for_a_reason():
    cleaner = knowing(calling)
    assert not cleaner.needs_attempts([probe])
    assert not cleaner.needs_flows([probe, attempt])
    assert cleaner.needs_attempts([attempt])
    assert cleaner.needs_flows([attempt._replace(server=LEADER)])
    assert cleaner.needs_attempts(None)
    assert cleaner.needs_flows(None)


def test_table_is_read_until_an_attempt_has_ended():
    """No event tells of its answer."""
    cleaner = Cleaner()
    cleaner.stuck([attempt], 0)
    cleaner.learn([attempt], 0)
    assert cleaner.needs_attempts([])
    assert cleaner.needs_flows([])


@given(
    st.lists(
        st.tuples(
            st.floats(0.1, 2),
            st.sets(
                st.builds(
                    Flow,
                    st.just(CLIENT) | st.just(Address("10.244.1.8", 40001)),
                    st.just(SERVICE),
                    st.sampled_from([SERVER, LEADER]),
                    st.sampled_from(State),
                )
            ),
            st.booleans(),
        )
    )
)
def test_answering_server_never_loses_a_connection(rounds):
    """Regardless of what happens to other servers."""
    cleaner, now = Cleaner(), 0.0
    for pause, flows, server_answers in rounds:
        now += pause
        cleaner.learn(flows, now)
        assert all(flow.state is State.ATTEMPT for flow in cleaner.stuck(flows, now))
        answers = {each: each == LEADER or server_answers for each in cleaner.servers}
        assert LEADER not in cleaner.probed(answers).gone
