"""The order of the operator's steps, as one table. The manual's page is generated from it.

``reconcile.rows`` says how the table is run. A wait that blocks must do so because continuing
would do harm. One that may last for days, such as for a maintenance window, blocks nothing.
"""

from functools import partial

from onezone_operator.reconcile import (
    allowlist,
    copies,
    healing,
    keys,
    level,
    losses,
    protocols,
    public_certificate,
    receivers,
    recovery_key,
    refusals,
    results,
    standby,
    steady,
    tasks,
)
from onezone_operator.reconcile.backup import backup_status, backups
from onezone_operator.reconcile.bootstrap import (
    forced_bootstrap,
    importing,
    leftovers,
    restore,
    seed,
    unsealing,
)
from onezone_operator.reconcile.facts import Facts
from onezone_operator.reconcile.objects import (
    certificates,
    children,
    companions,
    configuration,
    console,
    foreign,
    patches,
    policies,
    retention,
)
from onezone_operator.reconcile.rows import Blocks, Group, Need, Row
from onezone_operator.reconcile.servers import (
    federation,
    fencing,
    hibernation,
    lost_volumes,
    membership,
    placement,
    rollout,
    routing,
    upgrade,
    volumes,
)

_guard = partial(Row, wait=Blocks.ALL, refusal=Blocks.ALL)
_basis = partial(Row, refusal=Blocks.GROUP_IF_NEW)
_skipped_if_refused = partial(Row, refusal=Blocks.NOTHING)
_never_blocking = partial(Row, wait=Blocks.NOTHING, refusal=Blocks.NOTHING)

_QUORUM = (Need.QUORUM,)
_IDLE = (Need.IDLE,)
_KEYS = (Need.KEYS,)

_GUARDS = (
    _guard(copies.plan_copy, "Isolate a copy of another zone"),
    _skipped_if_refused(retention.plan_release, "Let the PVCs and keys outlive the OneZone"),
    _guard(allowlist.plan_not_allowed, "Refuse what the allowlist forbids"),
    _guard(foreign.plan_foreign, "Stop at an object that belongs to someone else"),
    _guard(seed.plan_record, "Record that the database exists"),
    _guard(leftovers.plan_leftovers, "Wait for a decision about what an earlier zone has left"),
    _guard(restore.plan_missing_backup, "Wait for the backup that a new zone starts from"),
    _guard(unsealing.plan_unsealing, "Restore the spec and Secrets of a sealed backup"),
    _guard(protocols.plan_switch, "Enter the next stage of the move to HTTPS"),
    _guard(configuration.plan_config, "Write the secret values of `spec.config`"),
)

_SERVERS = (
    _skipped_if_refused(retention.plan_finalizer, "Apply `whenDeleted`"),
    _skipped_if_refused(keys.plan_restored_keys, "Restore a deleted Secret from a copy"),
    Row(volumes.plan_terminating_stateful_set, "Wait until a deleted StatefulSet is gone"),
    Row(importing.plan_import, "Run an import's dry run, and wait for its approval"),
    _basis(seed.plan_secrets, "Create the CA, keys and certificates"),
    _skipped_if_refused(recovery_key.plan_recovery_key, "Create the recovery key"),
    _basis(children.plan_children, "Create missing objects, and revert changes to them"),
    _basis(patches.plan_second_route, "Copy the route to the second IP family"),
    _basis(policies.plan_spare_policy, "Delete unused NetworkPolicies"),
    _skipped_if_refused(
        rollout.plan_broken_pod,
        "Replace a pod that cannot start with an old template",
        (Need.AWAKE, Need.CLARITY, Need.KEYS),
    ),
    _skipped_if_refused(placement.plan_limits, "Limit the nodes that servers may use"),
    Row(importing.plan_import_progress, "Report a failed import"),
    Row(seed.plan_bootstrap, "Wait for the first server to create the database"),
    Row(refusals.plan_refused_jobs, "Delete a Job that an older spec made impossible"),
    _skipped_if_refused(tasks.plan_finished_tasks, "Delete expired tasks"),
    _skipped_if_refused(healing.plan_healing, "Ask to replace a server without node or PVC"),
    _skipped_if_refused(forced_bootstrap.plan_previews, "Preview unconfirmed tasks"),
    Row(forced_bootstrap.plan_forced_bootstrap, "Recover a quorum, or restore a backup", _KEYS),
    _skipped_if_refused(backups.plan_waiting_backup, "Tell a backup that there is no quorum"),
    Row(hibernation.plan_hibernation, "Stop the servers, to hibernate", (Need.KEYS, Need.VOLUMES)),
    Row(copies.plan_closed_copy, "Wait until a copy is opened"),
    _skipped_if_refused(fencing.plan_fence, "Fence or unfence a server"),
    _skipped_if_refused(volumes.plan_full_volume, "Expand a full volume"),
    _skipped_if_refused(routing.plan_route, "Point the leader Service at the leader", _QUORUM),
    Row(keys.plan_lost_keys, "Wait for lost keys"),
    Row(lost_volumes.plan_lost_data, "Wait for a restore, if too many volumes are empty"),
    Row(steady.plan_without_quorum, "Start missing pods, and wait for a leader that serves"),
    Row(level.plan_level, "Hold or release the zone's level", _QUORUM),
    Row(standby.plan_promotion, "Promote a standby", _QUORUM),
    _skipped_if_refused(volumes.plan_volume_change, "Apply `spec.storage`", _QUORUM),
    _skipped_if_refused(tasks.plan_task, "Run a switchover, or replace a server", _QUORUM),
    Row(backups.plan_backups, "Take, schedule and expire backups", _QUORUM),
    # Scaling could undo the first half of a refused task.
    Row(tasks.plan_task, "Wait for a task whose step was refused", _QUORUM),
    _skipped_if_refused(retention.plan_spare_volume, "Apply `whenScaled` to a PVC", _QUORUM),
    _skipped_if_refused(membership.plan_membership, "Scale: the members, then the pods", _QUORUM),
    Row(lost_volumes.plan_deleted_volumes, "Stop no pod while a PVC is deleted"),
    _never_blocking(rollout.plan_rollout, "Replace outdated pods, the leader's last", _QUORUM),
    _never_blocking(certificates.plan_upkeep, "Rotate the CA; tidy certificates", (Need.HEALTH,)),
    _never_blocking(volumes.plan_volume_wait, "Wait for a volume to grow", _QUORUM),
    _skipped_if_refused(
        placement.plan_move, "Move a server out of a domain with a majority", _QUORUM + _IDLE
    ),
    Row(steady.plan_steady, "Wait for unready servers, or find nothing to do", _QUORUM + _IDLE),
)

_REST = (
    _never_blocking(
        losses.plan_loss, "Report lost or unusable keys and data", (Need.IDLE_OR_FENCED,)
    ),
    _never_blocking(upgrade.plan_held_image, "Report an image that is held back", _IDLE),
    _never_blocking(children.plan_console, "Apply the console's objects", (Need.DATABASE,)),
    _never_blocking(console.plan_spare_console, "Delete unused ones", (Need.DATABASE,)),
    _never_blocking(results.plan_results, "Refresh the conditions of finished tasks and backups"),
    Row(protocols.plan_zone_endpoint, "Update the scheme of the zone's `ENDPOINT`", _QUORUM),
    _never_blocking(configuration.plan_refused_config, "Report a refused `spec.config`", _IDLE),
    _never_blocking(configuration.plan_spare_config_secret, "Remove unused secret values", _IDLE),
    _never_blocking(federation.plan_join, "Join a federation", _QUORUM + _IDLE),
    _never_blocking(federation.explain_federation, "Report trouble in the federation", _IDLE),
    _never_blocking(companions.plan_companion_change, "Apply FireEdge and OneFlow"),
    _never_blocking(companions.plan_companion_wait, "Wait for them", (Need.IDLE_OR_FENCED,)),
    _never_blocking(patches.plan_prune_protection, "Protect volumes and keys from pruning"),
    _never_blocking(unsealing.plan_after_bundle, "Finish the restore of a sealed backup"),
    _never_blocking(backups.plan_deposit, "Encrypt the spec and Secrets for sealed backups", _KEYS),
    _never_blocking(patches.plan_labels, "Apply `spec.labels` to Secrets and PVCs"),
    _never_blocking(
        public_certificate.plan_public_certificate, "Set or remove the public certificate", _QUORUM
    ),
    _never_blocking(receivers.plan_receivers, "Set or remove a receiver of notifications", _QUORUM),
    _never_blocking(refusals.plan_first_refusal, "Report a step that was skipped", _IDLE),
    _never_blocking(
        protocols.plan_switch_wait, "Report what the move to HTTPS awaits", (Need.AWAKE, *_IDLE)
    ),
    Row(backup_status.plan_backup_report, "Tell the zone the state of its backups", _QUORUM),
)

ORDER = (
    Group("What comes before everything else", _GUARDS),
    Group("Objects and servers", _SERVERS, Facts.deployable),
    Group("What must not delay a repair", _REST, Facts.configured),
)
