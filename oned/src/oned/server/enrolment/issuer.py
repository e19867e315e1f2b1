"""The CA's port: joins a machine that has a token, and renews servers' certificates.

Clients are anonymous until they present a token or a certificate, so connections, requests and
wrong tokens are limited. The port's own certificate is of a kind that no server can get.
"""

import asyncio
import re
import signal
import time
from collections.abc import Awaitable, Callable
from typing import Any, NoReturn

import msgspec
import structlog
from aiohttp import web
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec

from oned import __version__
from oned.api.logins.guesses import Guesses, network_of
from oned.base.constants import SERVER_NAME
from oned.base.errors import ConfigError, OnedError, PeerError
from oned.net import pki, tls
from oned.net.listener import Listener
from oned.net.pki import ssh, successions
from oned.net.pki.issuing import why_not_issuing
from oned.net.pki.latest_keys import LatestKeys
from oned.server import identity
from oned.server.enrolment import hook_scripts, messages
from oned.server.enrolment.invitations import Invitations
from oned.server.enrolment.open_invitations import Applicant, OpenInvitations, refusal
from oned.server.enrolment.tokens import digest
from oned.server.enrolment.zone import Zone, api_hosts, check_clock
from oned.server.installation import network
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout

REQUEST_BYTES = 16 * 1024
REQUEST_SECONDS = 10.0
CONNECTIONS = 64
CONNECTIONS_BY_ADDRESS = 8

_log = structlog.get_logger()


class Issuer:
    """Handles requests. Its state is in files, except for the count of wrong tokens."""

    def __init__(
        self,
        zone: Zone,
        clock: Callable[[], float] = time.time,
        reload: Callable[[], None] = lambda: None,
    ) -> None:
        self._reload = reload
        self._keys = LatestKeys(zone.authority)
        self._zone = zone
        self._clock = clock
        self._invitations = Invitations(zone.authority)
        self._open = OpenInvitations(zone.authority)
        self._guesses = Guesses()

    def application(self) -> web.Application:
        """Return an aiohttp application with the port's routes."""
        application = web.Application(client_max_size=REQUEST_BYTES, middlewares=[_explain])
        application.add_routes(
            [
                web.get(messages.AUTHORITY, self._get_authority),
                web.get(messages.SEALING, self._get_sealing),
                web.post(messages.JOIN, self._join),
                web.post(messages.OFFER, self._offer),
                web.post(messages.ADMIT, self._admit),
                web.post(messages.CERTIFICATE, self._certify),
                web.get(messages.SUCCESSIONS, self._get_successions),
                web.post(messages.RETURN, self._readmit),
            ]
        )
        return application

    async def _get_authority(self, request: web.Request) -> web.Response:
        """Respond with the trusted CAs (PEM), and record the key of a member that asks.

        Every member asks daily, which keeps the record of its key current.
        """
        authority = pki.load_authority(self._zone.authority)
        if presented := _presented(request):
            try:
                name = pki.verify(
                    request.get_extra_info("peercert"), zone_uuid=authority.zone_uuid
                ).name
                if (server_id := self._zone.server_id(name)) is not None:
                    self._keys.note_used(name, presented, server_id)
            except OnedError as error:
                _log.warning("a server's key was not recorded", error=str(error))
        return web.Response(body=authority.issuing_first_pem)

    async def _get_successions(self, _request: web.Request) -> web.Response:
        """Reload the port's certificate, and respond with the signed records of CA rotations."""
        self._reload()  # A renewal begins here, perhaps right after a rotation.
        return _answer(successions.read(self._zone.authority))

    async def _readmit(self, request: web.Request) -> web.Response:
        """Issue a peer certificate to a member whose request is for its latest recorded key.

        This needs no client certificate, so it serves members that have no valid one. A non-member,
        or a request for another key, gets status 403.
        """
        asked = await _read(request, messages.ReturnRequest)
        name = asked.server
        key = _requested_key(asked.request)
        server_id = self._zone.server_id(name)
        if server_id is None or not self._keys.is_latest(name, key, server_id):
            raise web.HTTPForbidden(
                text="this server is no member of the zone, or its key is not the latest on record"
            )
        _log.info(
            "a server returns without a valid certificate", returning=name, address=request.remote
        )
        return self._issue(name, messages.CertificateRequest(asked.request), None)

    async def _get_sealing(self, request: web.Request) -> web.Response:
        """Send a member the files for sealing (encrypting) backups. Nobody else gets them."""
        name = self._caller(request)
        files = self._sealing_files()
        if files and self._zone.server_id(name) is None:
            raise web.HTTPForbidden(text=f"{name} is no member of this zone")
        return web.Response(body=msgspec.json.encode(files), content_type="application/json")

    def _sealing_files(self) -> dict[str, bytes]:
        """Return the files that members need for sealing (encrypting) backups, by name."""
        zone = self._zone
        return deposits.share(Layout(zone.config, zone.environment), zone.authority)

    def _caller(self, request: web.Request) -> str:
        """Return the name in the client's certificate, or refuse the request."""
        zone_uuid = pki.load_authority(self._zone.authority).zone_uuid
        try:
            return pki.verify(request.get_extra_info("peercert"), zone_uuid=zone_uuid).name
        except PeerError as error:
            raise web.HTTPForbidden(text=str(error)) from None

    async def _join(self, request: web.Request) -> web.Response:
        """Redeem a join token, and respond with a certificate and the files that a server needs.

        A wrong token gets status 403, and too many from one network get 429.
        """
        asked = await _read(request, messages.JoinRequest)
        now = self._clock()
        secret = digest(asked.secret)
        self._check_rate_limit(request)
        if self._open.find(secret):
            raise web.HTTPForbidden(
                text=f"this machine has an earlier release than the zone: install {__version__}"
            )
        check_clock(self._zone.database)
        key = _requested_key(asked.request)
        invitation = self._invitations.redeem(secret, pki.key_fingerprint(key), now)
        if invitation is None:
            self._refuse_token(request)
        return _answer(self._welcome(request, invitation.server, invitation.hosts, key))

    async def _offer(self, request: web.Request) -> web.Response:
        """Respond with what a machine needs to check itself, if its token would admit it.

        The answer is null for a token that names its server, and so is redeemed by ``_join``.
        """
        asked = await _read(request, messages.OfferRequest)
        now = self._clock()
        secret = digest(asked.secret)
        zone = self._zone
        self._check_rate_limit(request)
        if (invitation := self._open.find(secret)) is None:
            if not self._invitations.has(secret, now):
                self._refuse_token(request)
            return _answer(None)
        members = identity.members(zone.environment)
        if reason := refusal(invitation, asked.applicant, members, now):
            raise web.HTTPForbidden(text=reason)
        if (own := members.named(zone.environment.server_name)) is None:
            raise web.HTTPServiceUnavailable(text="the CA's server is no member of the zone")
        return _answer(
            messages.Offer(
                release=__version__,
                time=now,
                settings=zone.settings(),
                etc=str(zone.config.path.parent),
                endpoint=own.endpoint,
                zone_id=identity.zone_id(zone.database),
                history=identity.history(zone.database),
            )
        )

    async def _admit(self, request: web.Request) -> web.Response:
        """Give a machine a seat of an open invitation, and respond as ``_join`` does.

        The machine then adds itself to the zone, so a join that fails leaves no member behind.
        """
        asked = await _read(request, messages.AdmitRequest)
        secret = digest(asked.secret)
        zone = self._zone
        self._check_rate_limit(request)
        if self._open.find(secret) is None:
            self._refuse_token(request)
        own = (asked.host, *asked.api_hosts[: network.HOSTS_MAX])
        if not (re.fullmatch(SERVER_NAME, asked.name) and all(map(network.is_certifiable, own))):
            raise web.HTTPBadRequest(text="the machine's name or one of its addresses is invalid")
        check_clock(zone.database)
        key = _requested_key(asked.request)
        api_key = _requested_key(asked.api_request)
        authority = pki.load_authority(zone.authority)
        if reason := why_not_issuing(authority):
            raise web.HTTPServiceUnavailable(text=reason)
        applicant = Applicant(asked.name, asked.host, pki.key_fingerprint(key))
        members = identity.members(zone.environment)
        if reason := self._open.admit(secret, applicant, members, self._clock()):
            raise web.HTTPForbidden(text=reason)
        hosts = api_hosts(zone.config, zone.database, own)
        certificate = pki.sign_api(authority, hosts=hosts, key=api_key).decode()
        joined = self._welcome(request, asked.name, (asked.host,), key)
        return _answer(msgspec.structs.replace(joined, api_certificate=certificate))

    def _check_rate_limit(self, request: web.Request) -> None:
        """Raise HTTP 429 while the client's network must pause after too many wrong tokens."""
        if self._guesses.pause(network_of(request.remote or "").encode(), self._clock()):
            raise web.HTTPTooManyRequests(text="too many wrong tokens: try again in 10 seconds")

    def _refuse_token(self, request: web.Request) -> NoReturn:
        """Count and log a wrong token, and raise HTTP 403."""
        count = self._guesses.wrong(network_of(request.remote or "").encode(), self._clock())
        _log.warning("a token was refused", address=request.remote, in_a_row=count)
        raise web.HTTPForbidden(
            text="the token is unknown, has expired or was used: 'oned invite' on that server"
            " prints a new one"
        )

    def _welcome(
        self,
        request: web.Request,
        name: str,
        hosts: tuple[str, ...],
        key: ec.EllipticCurvePublicKey,
    ) -> messages.Joined:
        """Issue and record the certificate of the new server ``name``, and add the zone's files."""
        authority = pki.load_authority(self._zone.authority)
        certificate = pki.sign_server(authority, name, hosts=hosts, key=key)
        self._zone.note_issued(name, certificate)
        _log.info("a server joins", joining=name, address=request.remote)
        return messages.Joined(
            server=name,
            certificate=certificate.decode(),
            authorities=authority.trusted_pem.decode(),
            settings=self._zone.settings(),
            credentials=self._zone.credentials(),
            ssh=ssh.read(self._zone.environment.ssh_directory),
            scripts=hook_scripts.read(self._zone.environment.var),
            sealing=self._sealing_files(),
        )

    async def _certify(self, request: web.Request) -> web.Response:
        """Issue a new peer or API certificate to a member that presents its current certificate."""
        asked = await _read(request, messages.CertificateRequest)
        name = self._caller(request)
        _requested_key(asked.request)
        return self._issue(name, asked, _presented(request))

    def _issue(
        self, name: str, asked: messages.CertificateRequest, presented: x509.Certificate | None
    ) -> web.Response:
        """Sign the request of the server ``name``, and return the response with the certificate.

        Raise HTTP 503 if the CA cannot issue now, and 403 if the server is no member.
        """
        if reason := why_not_issuing(pki.load_authority(self._zone.authority)):
            raise web.HTTPServiceUnavailable(text=reason)
        certified = self._zone.certify(name, asked, presented)
        if certified is None:
            raise web.HTTPForbidden(text=f"{name} is no member of this zone")
        _log.info("certificate issued", to=name, api=asked.api)
        return _answer(certified)


async def serve(zone: Zone, host: str, port: int) -> None:
    """Serve until SIGTERM or SIGINT.

    Raises:
        OnedError: there is no CA here, or the port cannot be opened.
    """
    directory = zone.authority
    files = (directory / pki.AUTHORITY_CERTIFICATE, directory / pki.AUTHORITY_KEY)
    certificates = tls.Certificates("ca", files, lambda: tls.load_issuer(directory))
    runner = web.AppRunner(Issuer(zone, reload=certificates.look).application(), access_log=None)
    await runner.setup()
    assert runner.server is not None
    listener = Listener(
        runner.server,
        host,
        port,
        backlog=CONNECTIONS,
        most=CONNECTIONS,
        most_by_address=CONNECTIONS_BY_ADDRESS,
        context=certificates.server,
    )
    stopped = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopped.set)
    try:
        await listener.start()
    except OSError as error:
        await runner.cleanup()
        raise ConfigError(f"cannot listen on {host}:{port}: {error.strerror}") from error
    certificates.start()
    _log.info("issuing certificates", port=listener.port)
    try:
        await stopped.wait()
    finally:
        listener.stop()
        await certificates.stop()
        await runner.cleanup()


async def _read[T](request: web.Request, kind: type[T]) -> T:
    """Decode the request's JSON body as ``kind``. Raise HTTP 400 if invalid, or 408 on timeout."""
    try:
        async with asyncio.timeout(REQUEST_SECONDS):
            return msgspec.json.decode(await request.read(), type=kind)
    except TimeoutError:
        raise web.HTTPRequestTimeout from None
    except msgspec.MsgspecError as error:
        raise web.HTTPBadRequest(text=f"not what is expected here: {error}") from None


def _requested_key(text: str) -> ec.EllipticCurvePublicKey:
    """Return the public key of a signing request (PEM), or raise HTTP 400 if that is invalid."""
    try:
        return pki.requested_key(text)
    except PeerError as error:
        raise web.HTTPBadRequest(text=str(error)) from None


def _presented(request: web.Request) -> x509.Certificate | None:
    """Return the client's certificate, which the handshake has verified; None if it sent none."""
    connection = request.get_extra_info("ssl_object")
    content = connection and connection.getpeercert(binary_form=True)
    return x509.load_der_x509_certificate(content) if content else None


def _answer(answer: object) -> web.Response:
    """Return a response with ``answer`` as its JSON body."""
    return web.Response(body=msgspec.json.encode(answer), content_type="application/json")


@web.middleware
async def _explain(
    request: web.Request, handler: Callable[[web.Request], Awaitable[Any]]
) -> web.StreamResponse:
    """Run the handler, and turn an ``OnedError`` into a log line and a generic 500 response.

    The cause is hidden from the client, who may be anyone.
    """
    try:
        response: web.StreamResponse = await handler(request)
    except OnedError as error:
        _log.error("a request failed", path=request.path, error=str(error))
        return web.Response(status=500, text="this failed on the CA's server: see its log")
    return response
