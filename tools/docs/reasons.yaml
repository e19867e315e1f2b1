# Reasons of conditions and events, and what to do about them. `make docs` writes them into docs/reference/conditions.md, and
# fails when the operator's source uses a word that is not here.

# Condition -> its status on a healthy zone, and its meaning.
conditions:
  Ready:
    healthy: 'True'
    means: The zone answers calls, and all servers are ready.
  Quorate:
    healthy: 'True'
    means: 'A leader is confirmed by a majority of the voters: writes are possible.'
  LeaderElected:
    healthy: 'True'
    means: A server leads.
  RoutingInSync:
    healthy: 'True'
    means: The leader Service routes to the leader.
  AllServersReady:
    healthy: 'True'
    means: As many servers as `spec.replicas` are ready and vote.
  Progressing:
    healthy: 'False'
    means: The operator is changing something, or waits for something.
  Degraded:
    healthy: 'False'
    means: Something that was there is missing, or the operator cannot continue.
  ConfigInSync:
    healthy: 'True'
    means: All pods run the current spec.
  VolumesInSync:
    healthy: 'True'
    means: All volumes have the size and StorageClass of the spec.
  CertificatesReady:
    healthy: 'True'
    means: All certificates are valid, and none expires soon.
  BackupReady:
    healthy: 'True'
    means: There is a backup as recent as the schedule says.
  Paused:
    healthy: 'False'
    means: '`spec.paused` is set: the operator changes nothing.'
  Hibernated:
    healthy: 'False'
    means: '`spec.hibernated` is set, and no server runs.'
  Reconciled:
    healthy: 'True'
    means: The spec is in force. Every kind has this condition, `Reconciling` and `Stalled`, and exactly one of them is True. See [GitOps](../how-to/gitops.md).
  Reconciling:
    healthy: 'False'
    means: The spec is coming into force.
  Stalled:
    healthy: 'False'
    means: The spec is refused, or cannot come into force until you correct something.
  AllServersFit:
    healthy: 'True'
    means: Every server is [fit to lead](../explanation/fitness.md). No other condition depends on it. A zone has it once a server reports its fitness.
  Activated:
    healthy: 'True'
    means: An imported or restored zone manages its hosts. Other zones do not have this condition.
  Admitted:
    healthy: 'True'
    means: Kubernetes refuses nothing that the zone needs. Only zones that have ever met a refusal have this condition.
  ServersSpread:
    healthy: 'True'
    means: No node, and none of three or more availability zones, holds a majority of the servers. No other condition depends on it.
  KindsWatched:
    healthy: 'True'
    means: The operator can watch all its kinds. Only zones in whose namespace one was ever missing have this condition.
  FederationReady:
    healthy: 'True'
    means: The zone is a member of its [federation](../how-to/federate-zones.md), and needs nothing from you. A zone that stands alone does not have this condition.
  RecoveryKeyTaken:
    healthy: 'True'
    means: The [recovery key](../how-to/install.md#take-the-recovery-key) has left the cluster. Only zones for which the operator has created one have this condition.

# Reason of a condition, of waiting, or of a task -> what it means, and what to do.
reasons:
  Activating:
    means: The imported zone is adopting its hosts and VMs, or the restored zone is asking whether its original is alive.
    do: Wait.
  Active:
    means: The imported or restored zone is active.
    do: Nothing.
  AddressPending:
    means: The leader Service is a LoadBalancer, and has no address yet.
    do: 'If it lasts, check that the cluster has a load balancer: `kubectl describe service ZONE`.'
  AddressRefused:
    means: The load balancer cannot assign an address to a Service.
    do: Correct `spec.endpoint` or the load balancer's pool, as the message says.
  AllFit:
    means: Every server could lead.
    do: Nothing.
  AllReady:
    means: All servers are ready.
    do: Nothing.
  AllServersReady:
    means: The zone is available, and all servers are ready.
    do: Nothing.
  AllValid:
    means: All certificates are valid.
    do: Nothing.
  AllWatched:
    means: The operator watches all its kinds again.
    do: Nothing.
  ApiCertificateMissing:
    means: There is no usable certificate for HTTPS; the message says why.
    do: 'Create the Secret that `tls.secretRef` names, or check cert-manager: [TLS](certificates.md#replace-the-servers-own-certificate).'
  ApiCertificateUnusable:
    means: The zone stays on HTTP, because the certificate is not valid now or does not name every server.
    do: 'Replace the certificate: [TLS](certificates.md#replace-the-servers-own-certificate).'
  ArchiveFailing:
    means: The leader cannot read or write `spec.archive`.
    do: See [OneZoneArchiveFailing](../runbooks/OneZoneArchiveFailing.md).
  ArchiveStarting:
    means: The leader is writing the archive's first base, or reading where the archive ends.
    do: Nothing.
  AsDesired:
    means: The zone matches its spec.
    do: Nothing.
  AuthorityExpired:
    means: The zone's CA expired before the operator could rotate it.
    do: 'Check the date, then delete the Secret `<zone>-ca`: [TLS](../how-to/renew-certificates.md#on-kubernetes).'
  BackupMissing:
    means: The OneZoneBackup in `spec.bootstrap.restore` does not exist, or has not succeeded.
    do: 'Check the name: `kubectl get onezonebackups`.'
  BackupsKept:
    means: A new zone would start empty beside the backups of an earlier zone with this name.
    do: "[Restore one, or give them up](kubernetes-rules.md#deleting-a-zone)."
  BackupsLost:
    means: The default PVC for backups is deleted. No backup is taken.
    do: "[Bring it back, or give up its backups](../how-to/lost-objects.md#the-pvc-of-backups)."
  BadSchedule:
    means: '`spec.backup.schedule` or its time zone is not valid.'
    do: Correct it.
  CatchUp:
    means: A new server copies the database, and votes afterwards.
    do: Nothing.
  CertManagerMissing:
    means: '`tls.issuerRef` needs cert-manager, which is not installed.'
    do: Install cert-manager; the operator continues automatically.
  CertificateExpiresSoon:
    means: A certificate expires within seven days and was not renewed.
    do: See [OneZoneCertificateExpiring](../runbooks/OneZoneCertificateExpiring.md).
  CertificateRefused:
    means: New certificate files are not valid; the previous ones stay in use.
    do: 'The server''s log has the reason: `kubectl onezone logs ZONE`.'
  CertificatesSpreading:
    means: 'The CA is being rotated: servers load new certificates within two minutes.'
    do: If it lasts, look at the server that the message names.
  ClockSkew:
    means: The clock of the operator's node differs from the zone's by more than ten minutes, so no certificate is renewed.
    do: Correct the clock that is wrong. See [Clocks](../explanation/clocks.md).
  ClientsLearnAuthority:
    means: 'The CA is being rotated: clients have time to load the new `ca.crt`.'
    do: 'Update the clients: [TLS](../how-to/renew-certificates.md#on-kubernetes).'
  CompanionNotReady:
    means: The pods of FireEdge or OneFlow are starting, or the leader has not told their credentials yet. OneFlow restarts after each election.
    do: Wait. The message names the pod and its state.
  CompanionNotStarting:
    means: A pod of FireEdge or OneFlow has not become ready, or has not ended, for ten minutes.
    do: 'Correct the image or its settings: [Sunstone and OneFlow](../how-to/sunstone.md#on-kubernetes).'
  Converting:
    means: The zone converts its stored data to the current format, and serves no calls until it is done. The operator neither replaces nor restarts a server meanwhile.
    do: Wait. The message says what the leader waits for.
  CopyNotOpened:
    means: The volumes or Secrets come from another namespace or OneZone, so the servers are fenced.
    do: '[Open the copy](../how-to/velero-and-volume-snapshots.md#inspect-a-copy), or delete it.'
  CredentialsMissing:
    means: A key that the zone has had is gone, or the Secret in `spec.credentialsSecretRef` does not exist.
    do: '[Bring the key back](../how-to/lost-objects.md#keys). For a new zone, create that Secret with the key `one_auth`: `oneadmin:PASSWORD`.'
  DataLost:
    means: So many volumes are empty that the zone cannot get a quorum.
    do: "[Recover or restore it](../how-to/lost-objects.md#volumes)."
  Deleted:
    means: The OneZone is being deleted.
    do: Nothing.
  Done:
    means: A task or backup succeeded.
    do: Nothing.
  Elected:
    means: A server leads.
    do: Nothing.
  EndpointUnusable:
    means: FireEdge cannot use the zone's `ENDPOINT`, or the API's certificate lacks the name that FireEdge or OneFlow calls.
    do: The message has the command or field. See [Sunstone](../reference/sunstone.md#the-zones-endpoint).
  ExpansionRefused:
    means: Kubernetes refuses to expand a volume.
    do: See [Resize volumes](../how-to/expand-volumes.md).
  Failed:
    means: A task or backup failed; the message says why.
    do: Remove the cause, and create another one.
  Failing:
    means: Scheduled backups fail.
    do: See [OneZoneBackupFailing](../runbooks/OneZoneBackupFailing.md).
  FenceRefused:
    means: Without this server the quorum would be lost.
    do: 'Restore other servers first: [Fence a server](../how-to/fence-a-server.md).'
  FitnessUnknown:
    means: A server is unreachable, or its release reports no fitness. No other is impaired.
    do: Restore or upgrade the server that the message names.
  Founding:
    means: The zone is being rebuilt from one server or a backup.
    do: If the message names trouble of the pod, correct that.
  Fresh:
    means: The newest backup is recent.
    do: Nothing.
  Growing:
    means: Volumes are being expanded.
    do: If it lasts, see [Resize volumes](../how-to/expand-volumes.md).
  HandOverWaiting:
    means: The chosen server does not follow the leader yet.
    do: Nothing.
  Healthy:
    means: One leader, and every member follows it.
    do: Nothing.
  Hibernated:
    means: No server runs, as `spec.hibernated` says.
    do: To start it, set it to false.
  Hibernating:
    means: The servers are being stopped.
    do: Nothing.
  ImportApproval:
    means: The dry run of `spec.bootstrap.import` passed, and the import waits for approval.
    do: Read `status.import`, then run the command in the message.
  ImportChecking:
    means: The dry run of the import is running.
    do: Wait. If its pod cannot start, the message says why.
  ImportFailed:
    means: The source cannot be read, or has changed since the approved dry run.
    do: Correct what the message names, delete the Job to repeat the dry run, and approve its result.
  ImportRefused:
    means: The dry run found objects that cannot be imported.
    do: Follow `status.import.findings`, then delete the Job to repeat the dry run.
  ImportSecretUnusable:
    means: A Secret of the import is missing, or the zone already has a different `one_key`.
    do: Correct the Secret that the message names.
  InvalidConfig:
    means: '`spec.config`, or a Secret that it refers to, is invalid. The servers keep their oned.conf.'
    do: Correct the attribute or the Secret that the message names.
  KeysKept:
    means: The CA of an earlier zone with this name exists, but its volumes do not.
    do: "[Bring the PVCs back, or delete the Secrets](kubernetes-rules.md#deleting-a-zone)."
  KeysSpreading:
    means: Some servers cannot use a key, usually because their pods have not got its Secret yet.
    do: "Wait two minutes."
  KeysUnusable:
    means: No server can use one of the keys, or the two Secrets with `one_key` differ.
    do: "[Correct the Secret](../how-to/lost-objects.md#keys)."
  KindsMissing:
    means: A CRD is not installed, or the operator's role lacks a fixture kind. The zone is managed, but resources of these kinds are not.
    do: '[Apply the CRDs, or correct the role](../runbooks/OneZoneOperatorWatchFailing.md).'
  LeaderApproval:
    means: Only the leader still has to be updated, and `updateStrategy.leader` is `Manual`.
    do: Run the command in the message.
  LeaderImpaired:
    means: The leader is impaired. The message says how, and why it does not hand over.
    do: 'Follow the message: see [Impaired servers](kubernetes-rules.md#impaired-servers).'
  LeadsToLeader:
    means: The leader Service routes to the leader.
    do: Nothing.
  LoginRefused:
    means: The zone refuses oneadmin's password in the Secret.
    do: "Correct the Secret, or [reset the password](../how-to/passwords.md#reset-oneadmins-lost-password)."
  LoginUnconfirmed:
    means: The leader has not answered the operator's login.
    do: "If it lasts, check that the operator can reach port 2633 of the pods."
  MaintenanceWindow:
    means: An update waits for the next maintenance window.
    do: Nothing.
  MembershipChanging:
    means: The last change of the members is not committed yet.
    do: If it lasts, restore the servers that do not answer.
  NameTaken:
    means: An object that the zone needs exists and is not of this zone.
    do: Use another name for the OneZone, or delete the object if nothing else uses it. To give the zone a PVC that you created for it, label it `onezone.dev/zone=<name>`.
  NoBackup:
    means: No backup has succeeded yet.
    do: '`kubectl get onezonebackups` shows errors.'
  NodeLost:
    means: A server is unreachable, and its node is down or deleted.
    do: 'Bring the node back, or [replace the server](../how-to/replace-a-server.md#its-node-is-gone-for-good).'
  NoLeader:
    means: A majority answers, but no server leads.
    do: 'Wait a few seconds. If it lasts: [OneZoneNoLeader](../runbooks/OneZoneNoLeader.md).'
  NoMajority:
    means: No node holds a majority of the servers.
    do: Nothing.
  NoQuorum:
    means: Fewer servers answer than a majority. Nothing can be written.
    do: 'Bring the servers back: [OneZoneQuorumLost](../runbooks/OneZoneQuorumLost.md).'
  NotRepeated:
    means: The task or backup was [restored](restored-resources.md) without a result.
    do: Create a new one if it is still needed.
  NoStorage:
    means: The backup has no storage.
    do: Set `spec.storage` of the backup, or `spec.backup.storage` of the zone.
  HandoverAwaited:
    means: '`spec.standby.promote` is `Planned`, and the primary has not handed over.'
    do: 'Run `onezone handover 0` on the primary: see [Keep a standby zone](../how-to/standby.md).'
  SpreadNotRequested:
    means: The zone has fewer than three servers, or `spread` is `Off`.
    do: Nothing.
  StandbyFailing:
    means: The standby cannot read or apply its primary's archive.
    do: 'Follow the message: see [When a standby stops](../how-to/standby.md#when-a-standby-stops).'
  Taken:
    means: The cluster no longer has the recovery key.
    do: Nothing.
  TakeoverReported:
    means: A host reports that another zone has taken over. Until that is settled, the zone fences no host and restarts no VM.
    do: 'Follow the message: see [OneZoneTakeoverReported](../runbooks/OneZoneTakeoverReported.md).'
  MajorityInOneDomain:
    means: One availability zone, or one domain of `topologyKey`, holds a majority of the servers.
    do: See [Place servers on nodes](../how-to/place-servers.md#repair-a-bad-placement).
  MajorityOnOneNode:
    means: One node holds a majority of the servers.
    do: See [Place servers on nodes](../how-to/place-servers.md#repair-a-bad-placement).
  MasterRecovering:
    means: The restored master is taking the newer accounts of its slaves. No zone can change them meanwhile.
    do: Wait.
  MasterWaiting:
    means: The restored master does not go on by itself, and no zone can change users or other shared objects.
    do: 'Run the command in the message: see [OneZoneFederationWaiting](../runbooks/OneZoneFederationWaiting.md).'
  Member:
    means: The zone is in its federation.
    do: Nothing.
  OutOfFederation:
    means: The zone has left, was expelled or replaced by its standby, or was restored from a backup from before it joined.
    do: 'Put a new token into its Secret: see [On Kubernetes](../how-to/federate-zones.md#on-kubernetes). To stand alone, run `onezone federation leave` and remove `spec.federation`.'
  PortClosed:
    means: The zone is in a federation, but its Service and policies lack the federation's port.
    do: Set `spec.federation`, also in a standby.
  VolumeDeleted:
    means: A server's PVC is deleted. The operator replaces that server when the others are healthy.
    do: "Delete no pod."
  VolumeNotReplaceable:
    means: A server's PVC is deleted, and only its pod keeps the data.
    do: "Delete no pod, and [follow the message](../how-to/lost-objects.md#volumes)."
  VolumesLost:
    means: PVCs of a stopped zone are gone.
    do: "[Bring them back, or wake the zone](../how-to/lost-objects.md#volumes)."
  ZoneInactive:
    means: A standby or an inactive copy contacts no other zone of its federation.
    do: Nothing, or see the condition `Activated`.
  NotActivated:
    means: The imported or restored zone contacts no host, and runs no hook or scheduled action.
    do: 'Stop OpenNebula or the original zone, then run `onezone activate 0` in a pod: see [Import on Kubernetes](../how-to/move-to-kubernetes.md) and [Copies of a zone](../explanation/recovery.md#copies-of-a-zone).'
  NotAllowed:
    means: The spec names something that the chart's value `allowed` does not list, or a [setting of pods](kubernetes-rules.md#pods) that is always refused.
    do: 'Let an administrator add the entry in the message, or remove it from the spec: [Install](operator-installation.md#allow-images-secrets-and-buckets).'
  NotBootstrapped:
    means: The zone has no database yet.
    do: Wait for the first server.
  NotConfigured:
    means: No backups are scheduled.
    do: Set `spec.backup.schedule`.
  NotCreated:
    means: The object does not exist yet.
    do: Nothing.
  NotHibernated:
    means: The zone is not hibernated.
    do: Nothing.
  NotObserved:
    means: Kubernetes has not processed the last change yet.
    do: Nothing.
  NotPaused:
    means: The operator manages the zone.
    do: Nothing.
  NothingRefused:
    means: Earlier refusals have ended.
    do: Nothing.
  ObjectsContested:
    means: Something else keeps overwriting an object of the zone.
    do: 'Its `managedFields` show who: `kubectl get KIND NAME -o yaml --show-managed-fields`.'
  OldObjectTerminating:
    means: An object of an earlier zone with this name is still being deleted.
    do: If it lasts, look at its `finalizers`.
  OlderStorageClass:
    means: Some volumes have another StorageClass.
    do: See [Resize volumes](../how-to/expand-volumes.md).
  OlderTemplate:
    means: Some pods, or the StatefulSet, are not updated yet.
    do: See `status.plan`.
  Partial:
    means: The zone works, but a member does not follow the leader.
    do: Restore the server that the message names, before another one fails.
  Paused:
    means: '`spec.paused` is set.'
    do: To let the operator continue, set it to false.
  PodRefused:
    means: A StatefulSet, Deployment or Job cannot create its pod or PVC.
    do: See [Quotas and admission policies](../how-to/pod-rules.md#quotas-and-admission-policies).
  PodTerminating:
    means: A pod is still stopping.
    do: 'If its node is gone for good: `kubectl delete node NODE`.'
  Preview:
    means: A task shows what it would do.
    do: Read `status.preview`, then set `spec.confirm`.
  ProtocolsSwitching:
    means: An upgraded zone moves to HTTPS. Its level is held until the servers take both protocols, and the operator's clients have moved.
    do: 'Nothing, unless the message says so: [Upgrade](../how-to/upgrade.md).'
  ReceiversPending:
    means: The zone stores the receivers of `spec.notifications` only once its upgrade is complete, and gets them only over HTTPS.
    do: Finish the upgrade, and release the level if it is held.
  ReceiversUnusable:
    means: The Secret of `notifications.secretRef` is missing or invalid. The zone keeps the receivers that it has.
    do: 'Correct the Secret: [notifications](../how-to/notifications.md#on-kubernetes).'
  PublicCertificatePending:
    means: The zone stores a public certificate only once its upgrade is complete, and gets its key only over HTTPS.
    do: Finish the upgrade, and release the level if it is held.
  PublicCertificateUnusable:
    means: The Secret of `tls.publicSecretRef` is missing, invalid or expired. The zone keeps the certificate that it has.
    do: 'Correct the Secret, or check cert-manager: [your own certificate](../how-to/own-certificate.md#on-kubernetes).'
  RecoveryKeyInCluster:
    means: The key that opens the zone's backups is still in its Secret, and would be lost with the cluster.
    do: Run `kubectl onezone take-key ZONE FILE`, and keep the file elsewhere.
  RecoveryKeyMissing:
    means: The zone starts from a sealed backup whose recovery key is not in the namespace.
    do: Create the Secret with the key `recovery_key`, and name it in `recoveryKeySecretRef`.
  ReferenceMissing:
    means: A Secret or ConfigMap that the spec names does not exist, or lacks a key. That is checked until the spec is in force.
    do: Create what the message names; the operator continues automatically.
  RolloutWaiting:
    means: An update waits until another server is healthy, or until the leader Service has left the former leader.
    do: 'If it lasts, look at that server, or set the old image again: [Upgrade](../how-to/upgrade.md#if-the-new-version-does-not-start).'
  RouteDiffers:
    means: The leader Service does not route to the leader.
    do: 'It is repaired in seconds. If it lasts: [OneZoneRoutingStale](../runbooks/OneZoneRoutingStale.md).'
  Running:
    means: A task or backup is in progress.
    do: Nothing.
  SeedStarting:
    means: The first server creates the database.
    do: If the message names trouble of its pod, correct that.
  SealingKeyMissing:
    means: The Secret with the sealing key was deleted, so backups fail. The operator creates no second key.
    do: '[Return the key, or replace it](sealed-backups.md#the-key-of-a-onezone).'
  ServerAdminPasswordUnknown:
    means: FireEdge and OneFlow log in as `serveradmin`, whose password was changed or imported. The zone has only its hash.
    do: Put it into a Secret, and set `spec.serverAdminSecretRef`. See [Sunstone](../how-to/sunstone.md#change-serveradmins-password).
  ServerFenced:
    means: A server is fenced, and other changes wait for it.
    do: '`kubectl onezone unfence ZONE SERVER` when you have finished.'
  ServerNotReady:
    means: A server is down or not ready.
    do: '`kubectl onezone status ZONE`, then `kubectl describe pod SERVER`: [Troubleshooting](../how-to/troubleshooting.md).'
  ServerNotStarting:
    means: The pod of a new server does not start, or any server has not started for ten minutes.
    do: 'The message says why, for example `Unschedulable`: [Scale a zone](../how-to/scale.md#on-kubernetes).'
  ServerStarting:
    means: A server is starting.
    do: Nothing.
  ServersFenced:
    means: Servers are fenced (`spec.fencedServers`).
    do: '`kubectl onezone unfence ZONE SERVER` when you have finished.'
  ServersImpaired:
    means: The zone works, but a server would do badly as its next leader.
    do: 'Follow the message: see [Impaired servers](kubernetes-rules.md#impaired-servers).'
  ServersNotReady:
    means: Some servers are not ready or do not vote.
    do: '`kubectl onezone status ZONE` shows which, and why.'
  SettingsDiffer:
    means: Every server could lead, but they differ in settings that decide calls. The message names them.
    do: Nothing during a rollout. Otherwise `status.plan` says what the rollout waits for.
  ShrinkRefused:
    means: Volumes cannot shrink.
    do: Set the size that the message names.
  SizeDiffers:
    means: The zone has more or fewer servers than `spec.replicas`.
    do: Nothing.
  SourceChecking:
    means: A Job verifies the backup or the archive that the zone starts from.
    do: Wait. If its pod cannot start, the message says why.
  SourceRefused:
    means: The backup or the archive is missing, damaged, or sealed for another key. The zone has no keys or volumes yet.
    do: Correct the key's Secret, which repeats the check. After another repair, delete the Job.
  SpecPaused:
    means: '`spec.paused` is set.'
    do: To let the operator continue, set it to false.
  SplitBrain:
    means: Two servers claim leadership in the same term, or belong to different zones.
    do: 'Change nothing: [OneZoneTwoLeaders](../runbooks/OneZoneTwoLeaders.md).'
  Stale:
    means: The last two scheduled backups were missed.
    do: See [OneZoneBackupStale](../runbooks/OneZoneBackupStale.md).
  StatefulSetNotObserved:
    means: Kubernetes has not processed the last change yet.
    do: Nothing.
  StatefulSetTerminating:
    means: The StatefulSet is being recreated; pods keep running.
    do: Nothing.
  StepFailed:
    means: Kubernetes or the zone refused a call of the operator, which keeps retrying it.
    do: Correct what the message names, such as a quota, an admission policy or a missing role.
  StepRetried:
    means: The zone was too busy for a call of the operator, or could not tell whether it took effect. The operator observes the zone, and retries if necessary.
    do: Nothing, unless it lasts. Then see the message, and the leader's log.
  Suspended:
    means: '`spec.backup.suspend` is set.'
    do: To resume backups, set it to false.
  TooFewHealthyServers:
    means: The change would risk the quorum.
    do: Restore the servers that the message names.
  TooFewServers:
    means: An update would stop a zone of two servers.
    do: Use one server, or three or more.
  Uncertain:
    means: A leader is not confirmed by a majority. The operator changes nothing.
    do: 'Wait. If it lasts, the operator or some servers cannot reach the others: check nodes and
      NetworkPolicies.'
  Unknown:
    means: No server answers the operator.
    do: '`kubectl get pods -l onezone.dev/zone=ZONE`: see [Troubleshooting](../how-to/troubleshooting.md).'
  Unreadable:
    means: The operator cannot parse the OneZone, or may not read one of its objects. It does not manage the zone.
    do: Correct the field or the role that the message names, and check that the CRDs are of the operator's release.
  UpToDate:
    means: Everything matches the spec.
    do: Nothing.
  UpgradeBlocked:
    means: The running servers cannot get this image, and keep theirs.
    do: 'Do what the message says: [hibernate the zone to upgrade it, or release its level](../how-to/upgrade.md#supported-upgrade-paths).'
  UpgradeWaiting:
    means: A rolling upgrade waits until the zone has the highest level of its release, and its leader confirms that no data migration is running.
    do: Wait. `onezone migrations` shows the progress.
  VolumeGrowing:
    means: A volume is being expanded.
    do: If it lasts, see [Resize volumes](../how-to/expand-volumes.md).
  VolumeTerminating:
    means: An old volume is still being deleted.
    do: 'If it lasts, see which pod uses it: `kubectl describe pvc`.'
  VolumeRightMissing:
    means: '`spec.replaceUnreachableAfterSeconds` is set, but the operator may not keep the volume of a lost server, and so would not replace it.'
    do: Set the chart's `rbac.keepVolumes` to true, or remove the field.
  VolumesKept:
    means: Volumes of an earlier zone with this name exist, and the spec restores a backup.
    do: To use them, remove `spec.bootstrap` or `spec.standby`. Otherwise delete these PVCs, or use another name.
  VolumesOfDifferentZones:
    means: Volumes of several earlier zones with this name exist.
    do: Delete the PVCs of those that you do not need.
  VolumesReleased:
    means: The StatefulSet is about to be recreated.
    do: Nothing.
  Waiting:
    means: A task or backup waits; the message says for what.
    do: Nothing.
  WaitingForNode:
    means: The scheduler finds no node for a server.
    do: Add or uncordon a node.
  WindowNeverOpens:
    means: A maintenance window has an invalid schedule or time zone.
    do: 'Correct it: [Maintenance windows](../how-to/operate-on-kubernetes.md#maintenance-windows).'
  ZoneMismatch:
    means: The first server's volume contains another zone.
    do: Delete this PVC if you do not need it, or use another name.

# Reason of an Event -> its meaning.
events:
  AllServersReady: All servers are ready.
  AuthorityChanges: The CA is being rotated.
  AuthorityReplaced: A zone that had a database got a new CA, which its clients must trust.
  BackupFailed: A backup failed three times.
  BackupTaken: A backup was stored.
  BackupTriedAgain: A backup failed and is retried with another server.
  CertificatesNotReady: A certificate is missing, invalid or about to expire.
  CertificatesReady: All certificates are valid.
  ConfigInSync: All pods run the current spec.
  ConfigNotInSync: Pods have to be updated. A Warning only if something prevents that.
  EndpointChanged: The zone's `ENDPOINT` has moved to HTTPS.
  ExpansionRefused: Kubernetes refuses to expand a volume.
  FederationJoined: The zone has joined the federation of `spec.federation.tokenSecretRef`.
  FederationReady: The zone takes part in its federation.
  MasterWaiting: The restored master of a federation waits for a slave or for you.
  OutOfFederation: The zone is out of its federation, and needs a new token.
  FenceChanged: A server was fenced or unfenced.
  Hibernated: All servers have stopped.
  LeaderElected: Another server leads, or the same one in a new term.
  RecoveryKeyCreated: The operator has created the zone's recovery key.
  RecoveryKeyInCluster: The recovery key waits for `kubectl onezone take-key`.
  RecoveryKeyTaken: The recovery key has left the cluster.
  ReceiverChanged: The zone has got a receiver of notifications, or one was removed.
  PublicCertificateChanged: The zone has got a public certificate, or it was removed.
  SealingKeyMissing: The Secret with the sealing key is gone.
  LevelHoldChanged: The zone's level is held, or released.
  SecretRestored: A Secret with keys was deleted, and the operator has restored it.
  StandbyPromoted: A standby has taken over its primary's hosts.
  PlacementChanged: The limits on servers in one failure domain have changed, or a server is about to move.
  PodReplaced: A pod was replaced, for an update or a repair.
  PodsResized: The number of pods changed.
  ProtocolsSwitched: The move to HTTPS has entered its next stage.
  QuorumLost: 'No majority of servers: nothing can be written.'
  QuorumReached: 'A leader has a majority: writes are possible.'
  QuorumUnconfirmed: A majority could not be confirmed, for example during an election.
  RouteRepaired: The operator corrected the leader Service.
  ServerAdded: A server joined the zone.
  ServerRemoved: A server was removed from the zone.
  ServersImpaired: A server has become unfit to lead.
  ServersNotReady: Servers are missing or not ready.
  CopyActivated: A copied zone is active, and gets its addresses.
  CopyDetected: The zone is a copy of another OneZone, and is isolated.
  CopyOpened: The servers of a copied zone are no longer fenced.
  SettingsRestored: The spec was completed from a sealed backup. The annotation `onezone.dev/unsealed` says what was left out.
  ShrinkRefused: '`storage.size` is less than the size of the volumes.'
  StatefulSetRecreated: The StatefulSet was recreated; pods kept running.
  TaskFailed: A OneZoneTask failed.
  TaskStarted: A OneZoneTask started.
  TaskSucceeded: A OneZoneTask succeeded.
  VolumeDeleted: The volume of a server was deleted, for a task that replaces it.
  VolumeExpands: A volume is being expanded.
  VolumeRightMissing: The operator lacks the right to replace a lost server by itself.
  VolumesInSync: All volumes have the size of the spec.
  ZoneBootstrapped: The zone's database was created.
  ZoneDegraded: Something is missing, or the operator cannot continue.
  ZoneNotReady: The zone is not fully available.
  ZoneReady: The zone is available, and all servers are ready.
  ZoneRecovered: The zone is no longer degraded.

# Words in the source that look like reasons and are none.
other: ["Off", Required, Auto, AwaitingApproval, Both, Checking, ClusterIP, ConfigMap, Delete, Deployment, EndpointSlice, "False", FileSystemResizePending, HandOver, Imported, Importing, InCluster, Job, Missing, Normal, PersistentVolumeClaim, RecoverQuorum, Refused, ReleaseLeader, ReplaceServer, Restore, Retain, Secret, Service, ServiceAccount, StatefulSet, Succeeded, "True", Warning]
