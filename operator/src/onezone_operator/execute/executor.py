"""Executes one planned step of a OneZone's reconciliation, through Kubernetes or the zone's API.

The observed state may have changed since the step was planned. Critical writes therefore have
preconditions (uid, resourceVersion), and the membership is read again from the leader right before
it is changed. A failed precondition raises ``FactsChanged``.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import singledispatchmethod

from onezone_operator import naming
from onezone_operator.errors import FactsChanged, Invalid, ZoneFailure
from onezone_operator.execute.bundles import Bundles
from onezone_operator.execute.keys import Keys, KeyStep
from onezone_operator.execute.replacement import force_pod_deletion, start_with_kept_volume
from onezone_operator.execute.routes import confirm_quorum
from onezone_operator.kube.apply import (
    apply_objects,
    delete_object,
    delete_pod,
    fence_pod,
    protect_object,
    read_secret,
    secret_data,
    write_route,
    write_task_status,
)
from onezone_operator.kube.backups import create_object, write_backup_status
from onezone_operator.kube.certificates import public_pair
from onezone_operator.kube.companions import write_keys
from onezone_operator.kube.configuration import write_config_secret
from onezone_operator.kube.copies import write_copy_mark
from onezone_operator.kube.federation import read_token
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.keys import KeyCopy
from onezone_operator.kube.observe import Credentials
from onezone_operator.kube.patches import patch_object
from onezone_operator.kube.receivers import source_of
from onezone_operator.kube.revisions import mark_current_pods, prepare_new_startup
from onezone_operator.kube.volumes import delete_stateful_set, expand_volume
from onezone_operator.models.observed import ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.placement import read_placement
from onezone_operator.reconcile.copies import MarkCopy
from onezone_operator.reconcile.objects.patches import PatchObject
from onezone_operator.reconcile.objects.retention import SetFinalizer
from onezone_operator.reconcile.public_certificate import SetPublicCertificate
from onezone_operator.reconcile.receivers import SetReceiver
from onezone_operator.reconcile.sealing_steps import BundleStep
from onezone_operator.reconcile.servers.placement import SetPlacement
from onezone_operator.reconcile.servers.routing import ResetRoute
from onezone_operator.reconcile.steps import (
    ApplyObjects,
    CreateObject,
    DeleteObject,
    DeleteVolume,
    ExpandVolume,
    FenceServer,
    HandOver,
    HoldLevel,
    JoinFederation,
    PromoteStandby,
    ProtectObjects,
    RecreateStatefulSet,
    RegisterMember,
    ReleaseLeader,
    RemoveMember,
    RepairRoute,
    ReplacePod,
    ReportBackup,
    ReportTask,
    Rest,
    SendBackupReport,
    SetReplicas,
    SetZoneEndpoint,
    Step,
    SwitchProtocols,
    WriteCompanionKeys,
    WriteConfigSecret,
)
from onezone_operator.reconcile.tasks import KeepVolume
from onezone_operator.zone.interface import ApiAddress, ZoneApi

_MESSAGE_MAX = 1024


@dataclass(frozen=True, slots=True)
class Executor:
    """Executes steps for one zone, given the state that the reconciliation observed."""

    kube: KubeApi
    zone_api: ZoneApi
    zone: OneZone
    observed: ObservedZone
    credentials: Credentials | None
    key_copies: Mapping[str, KeyCopy] = field(default_factory=dict)

    async def execute(self, step: Step) -> str:
        """Execute the step, and return its description.

        Raises:
            OperatorError: the step failed, or its outcome is unknown until the next reconciliation.
        """
        await self._do(step)
        return step.sentence

    @singledispatchmethod
    async def _do(self, step: Step) -> None:
        """Execute the step with the method that is registered for its type."""
        raise NotImplementedError(type(step).__name__)

    @_do.register(Rest)
    @_do.register(SwitchProtocols)
    async def _rest(self, step: Rest | SwitchProtocols) -> None:
        """Do nothing. These steps only appear in the status, which the caller writes."""

    @_do.register
    async def _use_keys(self, step: KeyStep) -> None:
        """Execute a step that writes keys or certificates. ``Keys`` does the work."""
        await Keys(self.kube, self.zone, self.observed, self.key_copies).execute(step)

    @_do.register
    async def _patch_object(self, step: PatchObject) -> None:
        await patch_object(self.kube, self.zone, (step.kind, step.name), step.change)

    @_do.register
    async def _mark_copy(self, step: MarkCopy) -> None:
        """Set or remove the annotation that marks the OneZone as a copy of another."""
        await write_copy_mark(self.kube, self.zone, step.mark)

    @_do.register
    async def _protect_objects(self, step: ProtectObjects) -> None:
        """Annotate the step's objects, so that Argo CD never prunes them."""
        for key in step.objects:
            await protect_object(self.kube, self.zone, key)

    @_do.register
    async def _apply_objects(self, step: ApplyObjects) -> None:
        if any(
            (each["kind"], each["metadata"]["name"]) == ("StatefulSet", self.zone.name)
            for each in step.manifests
        ):
            await prepare_new_startup(self.kube, self.zone, self.observed)
        await apply_objects(self.kube, step.manifests, seen=self.observed.objects)

    @_do.register
    async def _create_object(self, step: CreateObject) -> None:
        await create_object(self.kube, step.manifest)

    @_do.register
    async def _use_bundle(self, step: BundleStep) -> None:
        """Execute a step that saves the zone's spec and Secrets for encrypted backups, or restores
        them.

        ``Bundles`` does the work. For a ``StartSealedBackup``, it also creates the backup's Job.
        """
        await Bundles(self.kube, self.zone, self.observed).execute(step)

    @_do.register
    async def _delete_object(self, step: DeleteObject) -> None:
        await delete_object(
            self.kube, self.zone, step.kind, step.name, uid=step.uid, version=step.version
        )

    @_do.register
    async def _set_finalizer(self, step: SetFinalizer) -> None:
        metadata = {
            "resourceVersion": self.zone.metadata.resource_version,
            "finalizers": step.finalizers(self.zone) or None,
        }
        key = (naming.KIND, self.zone.name)
        await patch_object(self.kube, self.zone, key, {"metadata": metadata})

    @_do.register
    async def _set_replicas(self, step: SetReplicas) -> None:
        """Scale the servers' StatefulSet, by applying ``step.manifest``."""
        await apply_objects(self.kube, (step.manifest,), seen=self.observed.objects)

    @_do.register
    async def _set_placement(self, step: SetPlacement) -> None:
        """Apply the StatefulSet with new limits on the nodes that its pods may use.

        Up-to-date pods are annotated first, so that the change does not make them outdated.
        """
        await mark_current_pods(self.kube, self.zone, self.observed)
        await apply_objects(self.kube, (step.manifest,), seen=self.observed.objects)

    @_do.register
    async def _fence_server(self, step: FenceServer) -> None:
        """Set or remove the pod annotation that cuts a server off from its zone."""
        await fence_pod(self.kube, self.zone, step.server, uid=step.uid, is_fenced=step.is_fenced)

    @_do.register
    async def _expand_volume(self, step: ExpandVolume) -> None:
        """Raise the storage request of a server's PVC to ``step.after``."""
        await expand_volume(
            self.kube,
            self.zone,
            step.volume,
            uid=step.volume_uid,
            version=step.version,
            size=step.after,
        )

    @_do.register
    async def _recreate_stateful_set(self, step: RecreateStatefulSet) -> None:
        """Delete the StatefulSet but not its pods, so that a later reconciliation recreates it.

        If it has placement limits, the up-to-date pods are annotated first, so that they stay up to
        date.
        """
        if read_placement(step.manifest):  # Its successor may get other limits.
            await mark_current_pods(self.kube, self.zone, self.observed)
        await prepare_new_startup(self.kube, self.zone, self.observed)
        await delete_stateful_set(self.kube, self.zone, uid=step.uid, version=step.version)

    @_do.register
    async def _report_task(self, step: ReportTask) -> None:
        """Write the status of a OneZoneTask."""
        await write_task_status(self.kube, step.task, step.status)

    @_do.register
    async def _keep_volume(self, step: KeepVolume) -> None:
        """Make a server's volume outlive its PVC, and mark the ReplaceServer task as started.

        If Kubernetes refuses to keep the volume, mark the task as failed and raise
        ``FactsChanged``.
        """
        await start_with_kept_volume(self.kube, self.zone, step)

    @_do.register
    async def _report_backup(self, step: ReportBackup) -> None:
        """Write the status of a OneZoneBackup."""
        await write_backup_status(self.kube, step.backup, step.status)

    @_do.register
    async def _write_config_secret(self, step: WriteConfigSecret) -> None:
        """Write oned.conf to the zone's config Secret, with the values of spec.config's Secrets in
        it.

        If spec.config refers to no Secret any more, the config Secret is emptied.
        """
        await write_config_secret(self.kube, self.zone, step.version)

    @_do.register
    async def _write_companion_keys(self, step: WriteCompanionKeys) -> None:
        """Ask the leader for serveradmin's login, and write the Secret of FireEdge and OneFlow."""
        address, session, _ = await self._confirm_leader(step.leader)
        answer = await self.zone_api.read_companion_access(address, session)
        await write_keys(self.kube, self.zone, answer, step.version)

    @_do.register
    async def _register_member(self, step: RegisterMember) -> None:
        """Ask the leader to add the server. Raise ``FactsChanged`` if it is already a member."""
        address, session, report = await self._confirm_leader(step.leader)
        if any(member.name == step.server for member in report.members):
            raise FactsChanged(f"{step.server} is a member already")
        await self.zone_api.add_server(
            address, session, name=step.server, endpoint=step.endpoint, peer=step.peer
        )

    @_do.register
    async def _remove_member(self, step: RemoveMember) -> None:
        """Ask the leader to remove ``step.server`` from the Raft membership.

        Raise ``FactsChanged`` if that server is no longer the member with the ID
        ``step.server_id``.
        """
        address, session, report = await self._confirm_leader(step.leader)
        names = {member.id: member.name for member in report.members}
        if names.get(step.server_id) != step.server:
            raise FactsChanged(f"{step.server} is not member {step.server_id} any more")
        await self.zone_api.delete_server(address, session, server_id=step.server_id)

    async def _confirm_leader(self, leader: str) -> tuple[ApiAddress, str, ServerReport]:
        """Check that the server still leads, and return its address, a session and its report.

        Raises:
            FactsChanged: it cannot be called, does not lead this zone, or is changing the
                membership.
        """
        pod = self.observed.pod(leader)
        if pod is None or pod.address is None or self.credentials is None:
            raise FactsChanged(f"the leader {leader} cannot be called")
        report = (await self.zone_api.read_reports({leader: pod.address})).get(leader)
        if report is None or not report.serving or report.state not in {"leader", "solo"}:
            raise FactsChanged(f"{leader} does not lead any more")
        authority = self.observed.authority
        if authority is None or report.zone_uuid != authority.zone_uuid:
            # Its IP address was reused by another zone's server with the same name.
            raise FactsChanged(f"what answers as {leader} is of another zone")
        if not report.configuration_committed:
            raise FactsChanged("another change of the server set is under way")
        host = naming.server_host(self.zone.name, self.zone.namespace, leader)
        trusted = self.credentials.authority if self.zone.api.is_https else None
        address = ApiAddress(pod.address, host, trusted, report.zone_id)
        return address, self.credentials.session, report

    @_do.register
    async def _replace_pod(self, step: ReplacePod) -> None:
        """Delete a server's pod, so that the StatefulSet recreates it.

        Raises:
            FactsChanged: the server has become the leader of other servers since the step was
                planned.
        """
        if not step.is_leader:
            pod = self.observed.pod(step.server)
            address = pod.address if pod is not None else None
            reports = await self.zone_api.read_reports({step.server: address} if address else {})
            report = reports.get(step.server)
            if report is not None and report.state == "leader" and len(report.members) > 1:
                raise FactsChanged(f"{step.server} leads by now: it is replaced last")
        await delete_pod(self.kube, self.zone, step.server, uid=step.uid)

    @_do.register
    async def _hand_over(self, step: HandOver) -> None:
        """Ask the leader to transfer leadership to the server ``step.server_id``.

        If ``step.despite`` names faults, the new leader is pinned: it keeps leading despite those
        faults. If the zone reports a failure, write it to the status of the step's OneZoneTask, if
        any, and raise ``FactsChanged``.
        """
        address, session, _ = await self._confirm_leader(step.leader)
        try:
            if step.despite:
                await self.zone_api.keep_leader(
                    address, session, server_id=step.server_id, despite=step.despite
                )
            else:
                await self.zone_api.transfer_leadership(address, session, server_id=step.server_id)
        except ZoneFailure as error:
            if step.task is not None:
                # The task is retried until its deadline; show the reason in the meantime.
                message = str(error)[:_MESSAGE_MAX]
                status = step.task.status.model_copy(update={"message": message})
                if status != step.task.status:
                    await write_task_status(self.kube, step.task, status)
            raise FactsChanged(f"{step.leader} cannot transfer leadership: {error}") from error

    @_do.register
    async def _release_leader(self, step: ReleaseLeader) -> None:
        """Unpin the leader, so that the zone may again move leadership away from a faulty
        server.
        """
        address, session, _ = await self._confirm_leader(step.leader)
        await self.zone_api.release_leader(address, session)

    @_do.register
    async def _send_backup_report(self, step: SendBackupReport) -> None:
        """Tell the leader whether scheduled backups are failing, and when the next is overdue."""
        address, session, _ = await self._confirm_leader(step.leader)
        await self.zone_api.report_backup(address, session, report=step.report)

    @_do.register
    async def _set_public_certificate(self, step: SetPublicCertificate) -> None:
        """Give the leader the certificate and key in the step's Secret, or have it remove them."""
        pair = None
        if step.secret is not None:
            if (secret := await read_secret(self.kube, self.zone, step.secret)) is None:
                raise FactsChanged(f"Secret {step.secret} is gone")
            pair = public_pair(secret_data(secret))
        address, session, _ = await self._confirm_leader(step.leader)
        await self.zone_api.set_public_certificate(address, session, pair=pair)

    @_do.register
    async def _set_receiver(self, step: SetReceiver) -> None:
        """Give the leader the URL in the step's Secret, or have it remove the receiver."""
        url, source = None, ""
        if step.secret is not None:
            secret = await read_secret(self.kube, self.zone, step.secret)
            if secret is None or (value := secret_data(secret).get(step.name)) is None:
                raise FactsChanged(f"Secret {step.secret} no longer has the key {step.name}")
            url, source = value.decode(errors="replace").strip(), source_of(secret)
        address, session, _ = await self._confirm_leader(step.leader)
        await self.zone_api.set_receiver(address, session, name=step.name, url=url, source=source)

    @_do.register
    async def _hold_level(self, step: HoldLevel) -> None:
        """Tell the leader to block (``step.is_held``) or allow upgrades of the zone's storage
        formats.
        """
        address, session, _ = await self._confirm_leader(step.leader)
        await self.zone_api.hold_level(address, session, held=step.is_held)

    @_do.register
    async def _set_zone_endpoint(self, step: SetZoneEndpoint) -> None:
        """Ask the leader to store ``step.endpoint`` as the API URL that the zone advertises."""
        address, session, _ = await self._confirm_leader(step.leader)
        await self.zone_api.set_endpoint(address, session, endpoint=step.endpoint)

    @_do.register
    async def _join_federation(self, step: JoinFederation) -> None:
        """Ask the leader to join a federation, with the token in the step's Secret.

        Raises:
            Invalid: the token is missing, or is not printable ASCII.
        """
        token = await read_token(self.kube, self.zone, step.secret)
        if not token:
            raise Invalid(f"there is no Secret {step.secret} with the key {naming.TOKEN_KEY}")
        if not (token.isascii() and token.isprintable()):
            raise Invalid(f"the key {naming.TOKEN_KEY} of Secret {step.secret} holds no token")
        address, session, _ = await self._confirm_leader(step.leader)
        await self.zone_api.join_federation(
            address, session, token=token, keep_accounts=step.keeps_accounts
        )

    @_do.register
    async def _promote_standby(self, step: PromoteStandby) -> None:
        """Ask the leader to turn this standby zone, a replica of another zone, into an active
        one.
        """
        address, session, _ = await self._confirm_leader(step.leader)
        await self.zone_api.promote_standby(address, session, mode=step.mode)

    @_do.register
    async def _delete_volume(self, step: DeleteVolume) -> None:
        """Delete the PVC of a server that is not a Raft member, and its pod if the step names one.

        Raises:
            FactsChanged: the server has become a member again.
        """
        _, _, report = await self._confirm_leader(step.leader)
        if any(member.name == step.server for member in report.members):
            raise FactsChanged(f"{step.server} is a member")
        # Delete the PVC first, so that the replacement pod cannot mount it. It remains until the
        # old pod is gone.
        await delete_object(
            self.kube, self.zone, "PersistentVolumeClaim", step.volume, uid=step.volume_uid
        )
        if step.pod_uid is not None:
            delete = force_pod_deletion if step.is_forced else delete_pod
            await delete(self.kube, self.zone, step.server, uid=step.pod_uid)

    @_do.register
    async def _reset_route(self, step: ResetRoute) -> None:
        """Point the leader Service at the leader, even if its EndpointSlice records a later Raft
        term.

        The servers are polled first. Raise ``FactsChanged`` unless a quorum confirms that leader.
        """
        await confirm_quorum(self.zone_api, self.zone, self.observed, step.repair)
        seen = self.observed.objects["EndpointSlice", naming.leader_slice_name(self.zone.name)]
        await self._repair_route(step.repair, seen["metadata"]["resourceVersion"])

    @_do.register
    async def _repair_route(self, step: RepairRoute, obsolete_version: str = "") -> None:
        """Point the leader Service's EndpointSlice at ``step.leader``.

        A slice that records a later Raft term than ``step.term`` is not overwritten, unless its
        resourceVersion is ``obsolete_version``.
        """
        await write_route(
            self.kube,
            self.zone,
            leader=step.leader,
            address=step.address,
            node=step.node,
            pod_uid=step.pod_uid,
            term=step.term,
            obsolete_version=obsolete_version,
        )
