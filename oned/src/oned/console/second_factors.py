"""The step of a login that asks for a one-time (TOTP) code, or enrols a second factor.

A new secret and its recovery codes are derived from the challenge, and stored once a code is right.
"""

import base64

from msgspec import Struct
lazy import segno

from oned.api.channels.http_access import Refusal
from oned.api.logins.authenticator import LacksKey
from oned.api.logins.tickets import Holder, Proof, Ticket
from oned.api.server import Internals
from oned.console.viewer import Viewer, catch_up
from oned.console.views.base import Json
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import second_factors as factors
from oned.model.accounts.users import NEVER
from oned.model.calls.failures import Code, Failure
from oned.resources.accounts.second_factors import ATTEMPTS, Verdict

CHALLENGE_SECONDS = 600
ISSUER = "OneZone"

_CALLS_SECONDS = 60
_UNSUPPORTED = (
    "The console cannot check your second factor, such as a security key. Ask an administrator to"
    " reset it"
)
_TEXTS = {
    Verdict.WRONG_CODE: "This code is wrong, or has expired",
    Verdict.USED_CODE: "This code has been used. Wait for the next one",
}


class Answer(Struct, forbid_unknown_fields=True):
    challenge: str
    code: str


class SecondFactors:
    def __init__(self, api: Internals) -> None:
        self._api = api
        self._services = api.services

    def ask(self, holder: Holder, address: str, *, began: int = 0) -> Json:
        """Return a new challenge, plus a secret, QR image and recovery codes if none is enrolled.

        ``began`` is the time of the login in which the user asks to enrol, or 0 for a new login.

        Raises:
            Refusal: the user has a kind of factor that the console cannot check. This is audited.
                Also if this server cannot decrypt the factor, or oneadmin or an expiring token
                would enrol one.
        """
        services = self._services
        user = holder.user
        secret = factors.secret_of(user, services.vault.cipher())
        if factors.has_one(user) and not factors.generator(secret):
            if services.observed.lacks_key():
                raise Refusal.of(LacksKey())
            self._record(holder, address, "UNSUPPORTED_FACTOR")
            raise Refusal(403, _UNSUPPORTED)
        if not secret and user.oid == ONEADMIN:
            raise Refusal(403, factors.NOT_FOR_ONEADMIN)
        is_expiring = holder.token is not None and holder.token.expires != NEVER
        if not secret and is_expiring:
            raise Refusal(403, "To set up a second factor, log in without a token")
        pending = holder._replace(proof=Proof.PENDING)
        ticket = services.tickets.issue(pending, CHALLENGE_SECONDS, began=began)
        asked: Json = {"challenge": str(ticket)}
        if secret:
            return asked
        secret, recovery_codes = self._new_factor(ticket)
        totp = factors.generator(secret)
        assert totp is not None
        code = segno.make_qr(totp.get_provisioning_uri(user.name, ISSUER))
        image = code.svg_data_uri(light="#fff", omitsize=True)
        return asked | {"secret": secret, "image": image, "recovery_codes": recovery_codes}

    async def check(self, answer: Answer, address: str) -> Holder:
        """Verify a challenge and its code, mark the code as used, and return the logged-in holder.

        If the user has no factor yet, a right code enrols the secret derived from the challenge.

        Raises:
            Refusal: the challenge has expired, or the code is wrong, used or throttled.
            Failure: the zone cannot record the attempt.
        """
        services = self._services
        await catch_up(self._api)
        holder = services.tickets.check(answer.challenge, services.database.reader, is_pending=True)
        if holder is None:
            raise Refusal(401, "This login has expired. Start again")
        holder = holder._replace(proof=Proof.CODE)
        # This ticket is only for the next calls: the browser never gets it.
        viewer = Viewer(self._api, str(services.tickets.issue(holder, _CALLS_SECONDS)), address)
        verdict = Verdict.WRONG_CODE
        if factors.has_one(holder.user) or await self._enroll(viewer, answer):
            verdict = await self._use(viewer, answer.code)
        if verdict is Verdict.RIGHT:
            return holder
        self._record(holder, address, verdict.name)
        if verdict is not Verdict.TOO_MANY_GUESSES:
            raise Refusal(403, _TEXTS[verdict])
        await catch_up(self._api)
        row = ATTEMPTS.get(services.database.reader, viewer.uid)
        seconds = max(row.pause(services.now()) if row else 0, 1)
        raise Refusal(
            429, f"Too many wrong codes. Try again in {seconds} s, or use a recovery code"
        )

    async def _enroll(self, viewer: Viewer, answer: Answer) -> bool:
        """Store the challenge's new factor if the code matches it. Return whether it was stored."""
        ticket = Ticket.parse(answer.challenge)
        assert ticket is not None
        secret, recovery_codes = self._new_factor(ticket)
        now = self._services.now()
        times = self._services.sources.offsets().candidates(now)
        if not factors.step_of(secret, answer.code, *times):
            return False
        digests = " ".join(map(factors.digest, recovery_codes))
        await viewer.write("one.user.enrollfactor", secret, digests)
        return True

    async def _use(self, viewer: Viewer, code: str) -> Verdict:
        """Have the leader check a code and mark it as used in this zone, and return the verdict.

        A second call then uses up a recovery code for all zones, and its verdict is returned. In a
        federation that supports it, a right TOTP code gets that call too, but stays right if the
        call fails for any reason except authentication, since the master zone may be unavailable.
        Other errors raise ``Failure``.
        """
        services = self._services
        verdict = Verdict(await viewer.write("one.user.checkcode", code))
        is_shared = services.membership.epoch is not None
        if verdict is Verdict.RECOVERY_CODE or (verdict is Verdict.RIGHT and is_shared):
            try:
                return Verdict(await viewer.write("one.user.spendcode", code))
            except Failure as failure:
                # Without a master, this zone's own record has to do for a code that soon expires.
                if verdict is Verdict.RECOVERY_CODE or failure.code is Code.AUTHENTICATION:
                    raise
        return verdict

    def _new_factor(self, challenge: Ticket) -> tuple[str, list[str]]:
        """Derive a 160-bit TOTP secret and 80-bit recovery codes from a challenge; return both."""
        cipher = self._services.vault.cipher()
        assert cipher is not None  # It has signed the challenge.
        secret, *others = (
            base64.b32encode(
                bytes.fromhex(cipher.sign(f"second factor {index} {challenge}"))
            ).decode()
            for index in range(1 + factors.RECOVERY_CODES)
        )
        codes = [
            "-".join(encoded[at : at + 4] for at in range(0, 16, 4)).lower() for encoded in others
        ]
        return secret[:32], codes

    def _record(self, holder: Holder, address: str, error: str) -> None:
        """Record a failed second-factor login in the audit trail."""
        name = holder.user.name
        self._services.audit.login(name, address, via="console", way="totp", error=error)
