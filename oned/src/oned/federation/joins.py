"""Runs both sides of the exchange in which a zone joins a federation.

The new zone sends an inquiry, a dry run that returns an overview of the master's shared objects.
From that it makes a plan for its own accounts (users and groups). Then it sends its application,
becomes a slave, and carries out the plan.

Each step can be retried. Nothing changes in either zone before the application.
"""

import dataclasses
from collections.abc import Awaitable, Callable
from typing import Any

import structlog

from oned.federation.peers import Peers
from oned.model.calls.call import Call
from oned.model.calls.effects import JoinFederation
from oned.model.calls.failures import Code, internal_error, transient
from oned.model.federation.joining import (
    Answer,
    Inquiry,
    Overview,
    Question,
    Referral,
    Token,
)
from oned.model.federation.membership import ZONES_MAX
from oned.model.federation.messages import (
    Admission,
    Adopted,
    Failed,
    OtherEpoch,
)
from oned.resources.federation import admission, certificates, comparison, joining, settling
from oned.transactions.changes import Changes

type Ask = Callable[[Token, Question], Awaitable[Answer]]
"""Sends a question to the zone that a token names."""

_log = structlog.get_logger()


async def decided[T](changes: Changes, decision: Callable[..., T], *arguments: Any) -> T:
    """Run ``decision(call, *arguments)`` as a transaction, and return its result."""
    results: list[T] = []

    def decide(call: Call) -> None:
        """Run the decision, and append its result to ``results``."""
        results.append(decision(call, *arguments))

    decide.__name__ = decision.__name__
    await changes.decide(decide)
    return results[-1]


async def answer(changes: Changes, question: Question) -> Answer:
    """Answer an inquiry, or validate an application and store its zone as a member.

    The sender is not authenticated yet. An invalid request raises ``Failure``.
    """
    if isinstance(question, Inquiry):
        return await decided(changes, admission.inquire, question)
    admitted = await decided(changes, admission.admit, question)
    _log.info("a zone is admitted", zone_id=admitted.zone_id, name=admitted.name)
    return admitted


async def join(changes: Changes, effect: JoinFederation, ask: Ask) -> int:
    """Make this zone a slave, and return its ID.

    Raises:
        Failure: the zones differ, or this one cannot join now.
        LinkError: the master refuses, or does not answer.
    """
    token, overview = await _inquire(effect, ask)
    plan = await decided(changes, comparison.plan, overview, effect.accounts)
    admitted = await ask(token, effect.inquiry.application)
    assert isinstance(admitted, Admission)
    await changes.decide(joining.join, admitted, effect.credentials, plan)
    _log.info("joined a federation", zone_id=admitted.zone_id)
    return admitted.zone_id


async def _inquire(effect: JoinFederation, ask: Ask) -> tuple[Token, Overview]:
    """Send the inquiry, following referrals, and return the master's token and overview.

    The returned token has the current master's fingerprint and addresses.
    """
    token = effect.token
    for _ in range(ZONES_MAX):
        reply = await ask(token, effect.inquiry)
        if isinstance(reply, Overview):
            return token, reply
        assert isinstance(reply, Referral)
        if not certificates.is_valid(reply.master.certificate):
            raise internal_error("The token's zone names a master without a valid certificate")
        token = dataclasses.replace(
            token,
            fingerprint=certificates.fingerprint(reply.master.certificate),
            addresses=tuple(reply.master.addresses.split()),
        )
    raise transient("The master's role is moving. Repeat the join", Code.ACTION)


async def settle_accounts(peers: Peers) -> bool:
    """Do the next step of the join's plan. Return False if there was none left.

    A step renumbers an account in a batch of local rows, or offers accounts to the master. The
    first snapshot may be copied only afterwards.
    """
    changes = peers.changes
    if changes.read(settling.moves):
        await changes.decide(settling.move)
        return True
    if (offer := changes.read(settling.next_offer)) is None:
        return False
    match await peers.call(offer.epoch.master, offer):
        case Adopted() as reply:
            await changes.decide(settling.note_places, offer, reply)
        case OtherEpoch(epoch=heard, expelled=expelled):
            await peers.observe(heard, expelled)
            if peers.services.membership.epoch == offer.epoch:
                raise internal_error(f"zone {offer.epoch.master.zone_id} is not the master")
        case Failed(text=text):
            raise internal_error(text)
        case _:
            raise internal_error("the master's reply does not answer the offer of accounts")
    return True
