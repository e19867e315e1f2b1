"""Executes the steps that write a zone's keys and certificates into its Secrets.

The *peers' Secret* holds the certificates with which the servers authenticate each other.
"""

import uuid
from collections.abc import Mapping
from dataclasses import dataclass
from functools import singledispatchmethod

from onezone_operator import naming
from onezone_operator.errors import FactsChanged
from onezone_operator.kube.apply import (
    add_to_secret,
    annotate_secret,
    create_secret,
    read_secret,
    replace_secret,
    secret_data,
)
from onezone_operator.kube.authority import (
    NEXT_CERTIFICATE,
    OLD_CERTIFICATE,
    announce,
    certificate_ends,
    create_authority,
    fingerprint,
    fingerprints,
    issue_api_certificate,
    issue_certificate,
    promote,
    retire,
    trusted_pem,
)
from onezone_operator.kube.importing import read_imported_key
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.keys import KeyCopy, create_login, create_one_key, restore_secret
from onezone_operator.kube.ssh import create_ssh_files
from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.identity import is_bootstrapped
from onezone_operator.reconcile.keys import RestoreSecret, predates_keys
from onezone_operator.reconcile.steps import (
    AnnounceAuthority,
    CreateAuthority,
    CreateCredentials,
    CreateSshKey,
    DropCertificates,
    IssueApiCertificate,
    IssueCertificates,
    PromoteAuthority,
    RecordBootstrap,
    RetireAuthority,
)

KeyStep = (
    CreateAuthority
    | CreateCredentials
    | CreateSshKey
    | RestoreSecret
    | RecordBootstrap
    | IssueCertificates
    | DropCertificates
    | IssueApiCertificate
    | AnnounceAuthority
    | PromoteAuthority
    | RetireAuthority
)


@dataclass(frozen=True, slots=True)
class Keys:
    """Writes one zone's Secrets. ``key_copies`` has those that can be restored, by name."""

    kube: KubeApi
    zone: OneZone
    observed: ObservedZone
    key_copies: Mapping[str, KeyCopy]

    @singledispatchmethod
    async def execute(self, step: KeyStep) -> None:
        """Execute the step with the method that is registered for its type."""
        raise NotImplementedError(type(step).__name__)

    @execute.register
    async def _restore_secret(self, step: RestoreSecret) -> None:
        await restore_secret(self.kube, self.zone, step.secret, self.key_copies[step.secret])

    @execute.register
    async def _issue_peer_certificates(self, step: IssueCertificates) -> None:
        """Issue new certificates for ``step.servers``, and store them in the peers' Secret."""
        await self._issue_certificates(step.servers)

    @execute.register
    async def _drop_certificates(self, step: DropCertificates) -> None:
        """Remove the certificates and keys of the step's servers from the peers' Secret."""
        await self._issue_certificates((), spare=step.servers)

    @execute.register
    async def _record_bootstrap(self, _: RecordBootstrap) -> None:
        """Annotate the CA's Secret, to record that the zone's database has been created."""
        name = naming.authority_secret_name(self.zone.name)
        annotations = {naming.BOOTSTRAPPED_ANNOTATION: "true"}
        await annotate_secret(self.kube, self.zone, name, annotations)

    @execute.register
    async def _create_authority(self, step: CreateAuthority) -> None:
        """Generate the zone's CA, and a zone UUID if the step has none. Store both in a Secret."""
        zone_uuid = step.zone_uuid or str(uuid.uuid4())
        annotations = {naming.UUID_ANNOTATION: zone_uuid}
        if step.bootstrapped:
            annotations[naming.BOOTSTRAPPED_ANNOTATION] = "true"
        name = naming.authority_secret_name(self.zone.name)
        await create_secret(
            self.kube,
            self.zone,
            name,
            create_authority(zone_uuid),
            live=self.observed.objects.get(("Secret", name)),
            annotations=annotations,
            kind="kubernetes.io/tls",
        )

    @execute.register
    async def _create_credentials(self, _: CreateCredentials) -> None:
        """Create the Secret with oneadmin's credentials, with a random password."""
        name = naming.auth_secret_name(self.zone.name)
        await create_secret(
            self.kube,
            self.zone,
            name,
            {naming.AUTH_KEY: create_login()},
            live=self.observed.objects.get(("Secret", name)),
        )

    @execute.register
    async def _create_ssh_key(self, _: CreateSshKey) -> None:
        """Generate an SSH key pair for oneadmin, and store it in the zone's new SSH Secret."""
        zone = self.zone
        name = naming.ssh_secret_name(zone.name)
        values = create_ssh_files(f"oneadmin@{zone.name}.{zone.namespace}")
        await create_secret(self.kube, zone, name, values, live=None)

    async def _read_authority(self) -> tuple[Manifest, dict[str, bytes], str]:
        """Return the CA's Secret, its decoded values, and the zone's UUID.

        Raises:
            FactsChanged: the Secret or the UUID is missing.
        """
        name = naming.authority_secret_name(self.zone.name)
        secret = await read_secret(self.kube, self.zone, name)
        facts = self.observed.authority
        if secret is None or facts is None or facts.zone_uuid is None:
            raise FactsChanged("the zone's CA is gone")
        return secret, secret_data(secret), facts.zone_uuid

    async def _issue_certificates(
        self, servers: tuple[str, ...], *, spare: tuple[str, ...] = ()
    ) -> None:
        """Rewrite the peers' Secret with new certificates for ``servers``.

        Other certificates of the current CA are kept, except those of the servers in ``spare``. The
        trusted CAs and the key that encrypts attributes are written too.
        """
        zone = self.zone
        _, authority, zone_uuid = await self._read_authority()
        peers_name = naming.peers_secret_name(zone.name)
        secret = await read_secret(self.kube, zone, peers_name)
        present = secret_data(secret)
        values = {
            naming.AUTHORITY_KEY: trusted_pem(authority),
            naming.ONE_KEY: await self._one_key(present),
        }
        for server in certificate_ends(authority, present):
            if server not in spare:
                values |= {key: present[key] for key in (f"{server}.crt", f"{server}.key")}
        for server in servers:
            host = naming.server_host(zone.name, zone.namespace, server)
            short = f"{server}.{naming.servers_service_name(zone.name)}"
            values |= issue_certificate(
                authority, zone_uuid=zone_uuid, server=server, hosts=(host, short, server)
            )
        await replace_secret(self.kube, zone, peers_name, values, live=secret)

    async def _one_key(self, peers: dict[str, bytes]) -> bytes:
        """Return ``one_key``, the key with which the zone encrypts attributes in its database.

        A zone with a database keeps the key in ``peers``, the values of the peers' Secret, or else
        that in the credentials Secret. A new zone prefers the latter, and otherwise takes the key
        of the installation being imported, or generates one. A mutable credentials Secret that
        lacks the key gets it, since retained volumes need it.

        Raises:
            FactsChanged: the key of a zone with a database was deleted meanwhile.
        """
        zone = self.zone
        secret = await read_secret(self.kube, zone, zone.auth_secret_name)
        stored, mounted = secret_data(secret).get(naming.ONE_KEY), peers.get(naming.ONE_KEY)
        if is_bootstrapped(zone, self.observed) and not predates_keys(zone, self.observed):
            key = mounted or stored
        else:
            key = stored or mounted or await read_imported_key(self.kube, zone) or create_one_key()
        if not key:
            raise FactsChanged(f"{naming.ONE_KEY} was deleted meanwhile")
        if secret is not None and not stored and not secret.get("immutable"):
            await add_to_secret(self.kube, self.zone, secret, {naming.ONE_KEY: key})
        return key

    @execute.register
    async def _issue_api_certificate(self, step: IssueApiCertificate) -> None:
        """Issue a certificate for ``step.hosts`` from the zone's CA, and write the API's TLS
        Secret.
        """
        _, authority, _ = await self._read_authority()
        name = naming.tls_secret_name(self.zone.name)
        secret = await read_secret(self.kube, self.zone, name)
        values = issue_api_certificate(authority, hosts=step.hosts)
        await replace_secret(
            self.kube, self.zone, name, values, live=secret, kind="kubernetes.io/tls"
        )

    @execute.register(AnnounceAuthority)
    @execute.register(PromoteAuthority)
    @execute.register(RetireAuthority)
    async def _change_authority(
        self, step: AnnounceAuthority | PromoteAuthority | RetireAuthority
    ) -> None:
        """Write one stage of a CA rotation to the CA's Secret.

        The stages add a new CA (announce), make it the signer (promote), and drop the old one
        (retire).

        Raises:
            FactsChanged: the CA has changed since the step was planned.
        """
        secret, values, zone_uuid = await self._read_authority()
        annotations: dict[str, str | None] = {}
        match step:
            case AnnounceAuthority():
                expected = fingerprint(values)
                changed = announce(values, zone_uuid)
                announced = step.now.isoformat(timespec="seconds")
                annotations = {
                    naming.ROTATE_ANNOTATION: None,
                    naming.ANNOUNCED_ANNOTATION: announced,
                }
            case PromoteAuthority():
                expected = next(iter(fingerprints(values.get(NEXT_CERTIFICATE))), None)
                changed = promote(values)
            case RetireAuthority():
                expected = next(iter(fingerprints(values.get(OLD_CERTIFICATE))), None)
                changed = retire(values)
                annotations = {naming.ANNOUNCED_ANNOTATION: None}
        if expected != step.fingerprint:
            raise FactsChanged("the zone's CA was changed meanwhile")
        name = naming.authority_secret_name(self.zone.name)
        await replace_secret(
            self.kube, self.zone, name, changed, live=secret, annotations=annotations
        )
