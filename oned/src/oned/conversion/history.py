"""The zone levels below the floor, and the tables that came with each."""

from enum import IntEnum


class Level(IntEnum):
    """The levels below the floor."""

    ACCOUNTS = 1
    """Users, groups, ACL rules, zones and documents."""
    HOSTS = 2
    """Hosts, clusters and VLAN rules."""
    VMS = 3
    """VMs, templates, images, datastores, networks and orders."""
    OPERATIONS = 4
    """Operations, placements, leases and references as rows; data migrations."""
    SAFEGUARDS = 5
    """The identity of devices, the authors of templates, VMs' UUIDs, federation and standbys."""
    FITNESS = 6
    """A kept leader, a confirmed clock, forgotten guests, revocations, guests' machine types."""
    SHARED_FAULTS = 7
    """Backups' failures and deadlines, leaps of clocks, VM records, orders' data, and reverts."""


_TABLES = {
    Level.ACCOUNTS: """
        user_pool group_pool document_pool zone_pool acl group_quotas user_quotas pool_control
        db_versioning system_attributes
    """,
    Level.HOSTS: """
        host_pool cluster_pool group_vlans
    """,
    Level.VMS: """
        vm_pool network_pool image_pool template_pool datastore_pool open_orders vm_history vm_log
    """,
    Level.OPERATIONS: """
        secgroup_pool vdc_pool vrouter_pool marketplace_pool marketplaceapp_pool vmgroup_pool
        vn_template_pool hook_pool backupjob_pool backupjob_schedules cluster_plans
        data_migrations firewall_errors firewall_generations firewall_ports guest_commands
        hook_log hook_queue host_addresses host_bookings host_boots host_fences host_inventories
        host_leftovers lease_cursors lease_gaps leases migration_routes network_sweeps
        network_updates network_versions object_references operations placements plan_actions
        quota_usage resched_marks reservations scheduled_actions secgroup_vms shared_leases
        showback_imported showback_months user_logouts vdc_grants vlan_claims vm_accounting
        vm_backups vm_short_forms vm_spellings vmgroup_members vrouter_ports
    """,
    Level.SAFEGUARDS: """
        backup_requesters backupjob_moves federation_app_jobs federation_app_progress
        federation_cleanups federation_invitations federation_log federation_lost_writes
        federation_members host_findings text_authors user_receipts vm_uuids volume_group_locks
    """,
    Level.FITNESS: """
        audit_records audit_senders closed_networks federation_denials user_codes
    """,
    Level.SHARED_FAULTS: """
        backup_failures image_tpms image_variables network_first_links object_tasks
    """,
}

TABLE_LEVELS = {name: int(level) for level, names in _TABLES.items() for name in names.split()}
"""The level that added each table which is older than the floor."""

NARROW_TABLES = frozenset(name for name, level in TABLE_LEVELS.items() if level < Level.OPERATIONS)
"""The tables whose numbers have 32 bits in the MySQL copies that exist."""
