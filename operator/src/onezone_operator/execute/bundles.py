"""Writes the bundle for a sealed backup, and restores a new zone's spec and Secrets from one.

A restore never overwrites a Secret or ConfigMap, and records its completion last, so it is safe to
repeat.
"""

import base64
import contextlib
import uuid
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import singledispatchmethod

from onezone_operator import naming
from onezone_operator.errors import Conflict, FactsChanged, Forbidden, Invalid, NotFound
from onezone_operator.kube.apply import create_secret, replace_secret, secret_data
from onezone_operator.kube.authority import NEXT_CERTIFICATE
from onezone_operator.kube.backups import create_object, write_backup_status
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.sealing_keys import (
    build_deposit,
    create_recovery_key,
    derive_sealing_key,
)
from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import OneZone, OneZoneSpec
from onezone_operator.models.sealing import (
    BUNDLE_KEY,
    RECOVERY_KEY,
    SEALING_KEY,
    Bundle,
    SavedObject,
    Unsealed,
    deposit_name,
)
from onezone_operator.reconcile.allowlist import Use, find_refused
from onezone_operator.reconcile.backup.backups import fail_backup
from onezone_operator.reconcile.bootstrap import saved_spec
from onezone_operator.reconcile.sealing_steps import (
    BundleStep,
    CreateRecoveryKey,
    RestoreAddresses,
    RestoreSettings,
    StartSealedBackup,
    WriteDeposit,
)
from onezone_operator.resources.metadata import is_foreign

_TLS = "kubernetes.io/tls"
_SECRET_TYPES = frozenset({_TLS, "kubernetes.io/dockerconfigjson", "kubernetes.io/dockercfg"})
"""Other Secrets are restored as Opaque: Kubernetes grants rights for some types."""


@dataclass(frozen=True, slots=True)
class Bundles:
    """Executes the steps that write or read one zone's bundle."""

    kube: KubeApi
    zone: OneZone
    observed: ObservedZone

    @singledispatchmethod
    async def execute(self, step: BundleStep) -> None:
        """Execute the step with the method that is registered for its type."""
        raise NotImplementedError(type(step).__name__)

    @execute.register
    async def _create_recovery_key(self, _: CreateRecoveryKey) -> None:
        """Store a new recovery key and its sealing key in one Secret, so that they always match."""
        key = create_recovery_key()
        values = {RECOVERY_KEY: key.encode(), SEALING_KEY: derive_sealing_key(key).encode()}
        name = naming.sealing_secret_name(self.zone.name)
        await create_secret(self.kube, self.zone, name, values, live=None, owned=False)

    @execute.register
    async def _start_backup(self, step: StartSealedBackup) -> None:
        """Write a new deposit, and create the backup's Job.

        If the deposit is refused, mark the backup as failed and raise ``FactsChanged``.
        """
        try:
            await self._write_deposit(step.backup.uid)
        except (Forbidden, Invalid) as error:
            # Retrying the step would block all that follows it in the plan.
            failure = fail_backup(step.backup, f"The backup cannot be sealed: {error}", step.now)
            await write_backup_status(self.kube, step.backup, failure.status)
            raise FactsChanged(failure.sentence) from error
        await create_object(self.kube, step.manifest)

    @execute.register
    async def _update_deposit(self, _: WriteDeposit) -> None:
        """Encrypt the current bundle and write it to the servers' Secret, without starting a
        backup.
        """
        await self._write_deposit()

    async def _write_deposit(self, backup_uid: str = "") -> None:
        """Encrypt the current bundle, and write it with the sealing key to the servers' Secret.

        Both are in one Secret, so that a server always has a matching pair. The pods are then
        annotated, so that the kubelet refreshes their volumes.

        Raises:
            Invalid: there is no usable sealing key, or the Secret belongs to something else.
        """
        zone = self.zone
        if (sealing := zone.spec.sealing) is None:
            raise Invalid("spec.sealing was removed")
        key = secret_data(await self._find("Secret", sealing.secret_ref.name)).get(SEALING_KEY)
        if not key:
            raise Invalid(f"there is no Secret {sealing.secret_ref.name} with key {SEALING_KEY}")
        secret = naming.deposit_secret_name(zone.name)
        live = await self._find("Secret", secret)
        if live is not None and is_foreign(zone, live):
            raise Invalid(f"Secret {secret} exists and does not belong to this OneZone")
        name = deposit_name(zone.metadata.generation, backup_uid)
        deposit = build_deposit({f"kubernetes/{BUNDLE_KEY}": (await self._collect()).pack()}, key)
        await replace_secret(self.kube, zone, secret, {SEALING_KEY: key, name: deposit}, live=live)
        # The kubelet updates the volumes of a changed pod at once, those of others after a minute.
        change = {"metadata": {"annotations": {naming.DEPOSIT_ANNOTATION: name}}}
        for pod in self.observed.pods:
            with contextlib.suppress(NotFound, Forbidden, Invalid):
                await self.kube.patch(
                    "Pod", zone.namespace, pod.name, change, manager=naming.FIELD_MANAGER
                )

    async def _collect(self) -> Bundle:
        """Read the zone's spec, Secrets and ConfigMaps, and return them as a bundle.

        Raises:
            FactsChanged: the spec has changed since it was observed.
        """
        zone = self.zone
        live = await self.kube.get(naming.KIND, zone.namespace, zone.name)
        if live["metadata"]["generation"] != zone.metadata.generation:
            raise FactsChanged("the OneZone was changed meanwhile")
        peers = await self._data(naming.peers_secret_name(zone.name))
        key_in_use = {key: value for key, value in peers.items() if key == naming.ONE_KEY}
        own = {
            "auth": await self._data(zone.auth_secret_name) | key_in_use,
            "ssh": await self._data(naming.ssh_secret_name(zone.name)),
        }
        if zone.spec.tls.is_own:  # Otherwise no client trusts the CA, and a new one will do.
            own["ca"] = await self._data(naming.authority_secret_name(zone.name))
        if zone.has_default_key:
            own["sealing"] = await self._data(naming.sealing_secret_name(zone.name))
        spec = saved_spec.complete(live, zone.unsealed.when_active if zone.unsealed else {})
        objects = [
            saved
            async for saved in self._read_named_objects(saved_spec.parse(spec, extra="ignore"))
        ]
        spec = saved_spec.saved_part(spec)
        return Bundle(zone=zone.name, spec=spec, own=own, objects=objects, profile=zone.profile)

    async def _read_named_objects(self, spec: OneZoneSpec) -> AsyncIterator[SavedObject]:
        """Yield the Secrets and ConfigMaps that ``spec`` refers to.

        Skip those that do not exist, or that the operator's allowlist forbids.
        """
        for kind, name in sorted({key for _, key in saved_spec.named_objects(spec)}):
            # A zone keeps running if its spec.config names a Secret that is not allowed.
            use = Use("", name, "secrets" if kind == "Secret" else "config_maps")
            if kind == saved_spec.CLAIM or find_refused(iter([use]), self.observed.allowed):
                continue
            if (live := await self._find(kind, name)) is not None:
                content = {**live, "kind": kind, "name": name, "data": _saved_data(live)}
                yield SavedObject.model_validate(content)

    @execute.register
    async def _restore_settings(self, _: RestoreSettings) -> None:
        """Merge the bundle's spec into the OneZone, and create missing Secrets and ConfigMaps.

        Finally, an annotation on the OneZone records what was left out or postponed.

        Raises:
            Invalid: the merged spec is refused, or an existing Secret has a different ``one_key``.
        """
        zone = self.zone
        secret = await self._find("Secret", naming.bundle_secret_name(zone.name))
        bundle = Bundle.unpack(secret_data(secret).get(BUNDLE_KEY, b""))
        live = await self._read_with_managed_fields()
        wanted = saved_spec.inherit(zone, live, bundle).final
        missing = [
            (section, name)
            for section, (kind, name) in saved_spec.named_objects(wanted.spec)
            if kind == saved_spec.CLAIM and await self._find(kind, name) is None
        ]
        inheritance = saved_spec.inherit(zone, live, bundle, missing_claims=missing)
        effective = inheritance.final.with_defaults(inheritance.profile)
        if refusal := saved_spec.find_refusal(effective, self.observed):
            raise Invalid(f"{refusal}. {saved_spec.ADVICE}")
        await self._check_one_key(inheritance.final, bundle)
        # The spec comes first, so that nothing is created for one that the API server refuses.
        live = await self._write_spec(live, inheritance.spec)
        kept = await self._create_own_secrets(effective, bundle)
        kept += await self._create_named_objects(inheritance.final, bundle)
        record = Unsealed(
            uid=zone.metadata.uid,
            when_active=inheritance.when_active,
            left_out=[*inheritance.left_out, *(f"{name}: another one exists" for name in kept)],
            profile=inheritance.profile,
        )
        await self._write_spec(live, live["spec"], record)

    @execute.register
    async def _restore_addresses(self, _: RestoreAddresses) -> None:
        """Add the bundle's address fields to the OneZone's spec, now that the restored zone is
        active.

        The restore had held them back in an annotation, because the original zone might still use
        them. The same patch removes them from that annotation.
        """
        record = self.zone.unsealed
        assert record is not None
        live = await self._read_with_managed_fields()
        spec = saved_spec.complete(live, record.when_active)
        await self._write_spec(live, spec, record.model_copy(update={"when_active": {}}))

    async def _check_one_key(self, final: OneZone, bundle: Bundle) -> None:
        """Raise ``Invalid`` if the zone's Secrets and the bundle have different ``one_key``.

        That key decrypts the encrypted attributes in the backup's database.
        """
        saved = _decoded(bundle.own.get("auth", {})).get(naming.ONE_KEY, b"").strip()
        for name in (final.auth_secret_name, naming.peers_secret_name(final.name)):
            present = _decoded(await self._data(name)).get(naming.ONE_KEY, b"").strip()
            if present and saved and present != saved:
                raise Invalid(
                    f"Secret {name} has a different {naming.ONE_KEY}, which cannot decrypt the"
                    " backup's values. Delete the Secret if no other zone needs it"
                )

    async def _create_own_secrets(self, final: OneZone, bundle: Bundle) -> list[str]:
        """Create the zone's missing SSH, credentials, sealing, peer and CA Secrets from the bundle.

        Those that the restored spec, in ``final``, takes from elsewhere are skipped.

        Returns:
            "Secret NAME" for each of the first three that already exists with other values.
        """
        zone = self.zone
        auth = bundle.own.get("auth", {})
        kept = []
        retained = {naming.ssh_secret_name(zone.name): bundle.own.get("ssh", {})}
        if final.spec.credentials_secret_ref is None:
            retained[final.auth_secret_name] = auth
        if final.has_default_key:
            retained[naming.sealing_secret_name(zone.name)] = bundle.own.get("sealing", {})
        for name, data in retained.items():
            live = await self._find("Secret", name)
            if live is None and data:
                await create_secret(self.kube, zone, name, _decoded(data), live=None, owned=False)
            elif data and _saved_data(live) != data:
                kept.append(f"Secret {name}")
        # The key is copied from here to the credentials, which may be the user's.
        peers = naming.peers_secret_name(zone.name)
        if naming.ONE_KEY in auth and await self._find("Secret", peers) is None:
            values = {naming.ONE_KEY: base64.b64decode(auth[naming.ONE_KEY])}
            await create_secret(self.kube, zone, peers, values, live=None)
        if bundle.own.get("ca") and final.spec.tls.is_own and self.observed.authority is None:
            await self._create_authority(_decoded(bundle.own["ca"]))
        return kept

    async def _create_authority(self, values: dict[str, bytes]) -> None:
        """Create the CA's Secret from the saved ``values``, with a new zone UUID.

        Clients keep trusting the CA, and the new UUID keeps servers from joining the original zone.
        """
        annotations = {naming.UUID_ANNOTATION: str(uuid.uuid4())}
        if NEXT_CERTIFICATE in values:
            now = datetime.now(UTC).isoformat(timespec="seconds")
            annotations[naming.ANNOUNCED_ANNOTATION] = now
        name = naming.authority_secret_name(self.zone.name)
        await create_secret(
            self.kube, self.zone, name, values, live=None, annotations=annotations, kind=_TLS
        )

    async def _create_named_objects(self, final: OneZone, bundle: Bundle) -> list[str]:
        """Create those of the bundle's Secrets and ConfigMaps that ``final.spec`` names, if
        missing.

        They get no owner reference. ``final`` is the OneZone with the restored spec.

        Returns:
            "KIND NAME" for each one that already exists with other values, and is left as it is.
        """
        named = {key for _, key in saved_spec.named_objects(final.spec)}
        kept = []
        for saved in bundle.objects:
            if (saved.kind, saved.name) not in named:
                continue
            if (live := await self._find(saved.kind, saved.name)) is None:
                hidden = {"name"} if saved.type in _SECRET_TYPES else {"name", "type"}
                manifest = saved.model_dump(by_alias=True, exclude=hidden, exclude_defaults=True)
                manifest["metadata"] = {"name": saved.name, "namespace": final.namespace}
                await create_object(self.kube, {"apiVersion": "v1", **manifest})
            elif _saved_data(live) != saved.data:
                kept.append(f"{saved.kind} {saved.name}")
        return kept

    async def _read_with_managed_fields(self) -> Manifest:
        """Read the OneZone by an empty patch, because the cache drops ``managedFields``."""
        version = self.zone.metadata.resource_version
        return await self._patch({"metadata": {"resourceVersion": version}})

    async def _write_spec(
        self, live: Manifest, spec: Manifest, record: Unsealed | None = None
    ) -> Manifest:
        """Replace the OneZone's spec by ``spec``, and return the updated OneZone.

        If ``record``, the outcome of the restore, is given, the same patch stores it in an
        annotation.

        Raises:
            FactsChanged: the OneZone has changed since ``live`` was read.
        """
        metadata = {"resourceVersion": live["metadata"]["resourceVersion"]}
        if record is not None:
            metadata["annotations"] = record.annotations()
        change = saved_spec.merge_patch(live["spec"], spec)
        return await self._patch({"metadata": metadata, **({"spec": change} if change else {})})

    async def _patch(self, change: Manifest) -> Manifest:
        """Patch the OneZone and return it.

        Raise ``FactsChanged`` on a conflict or if it is gone.
        """
        zone = self.zone
        try:
            return await self.kube.patch(
                naming.KIND, zone.namespace, zone.name, change, manager=naming.FIELD_MANAGER
            )
        except (Conflict, NotFound) as error:
            raise FactsChanged("the OneZone was changed meanwhile") from error

    async def _find(self, kind: str, name: str) -> Manifest | None:
        """Read an object in the zone's namespace, or return None if it does not exist."""
        try:
            return await self.kube.get(kind, self.zone.namespace, name)
        except NotFound:
            return None

    async def _data(self, secret: str) -> dict[str, str]:
        """Read a Secret's base64 values, without any recovery key. Return {} if it is missing."""
        return _saved_data(await self._find("Secret", secret))


def _saved_data(live: Manifest | None) -> dict[str, str]:
    """Return the ``data`` of a Secret or ConfigMap for the bundle, or {} if ``live`` is None.

    The entry ``RECOVERY_KEY``, the key that decrypts sealed backups, is left out.
    """
    data = (live or {}).get("data") or {}
    return {key: value for key, value in data.items() if key != RECOVERY_KEY}


def _decoded(data: dict[str, str]) -> dict[str, bytes]:
    """Decode the base64 values of a Secret."""
    return secret_data({"data": data})
