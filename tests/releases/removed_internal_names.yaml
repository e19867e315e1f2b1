# Python names that a release defined but never exported, and that are gone.
# test_aliases.py accepts no other loss, except those in the upgrade notes.

- package: oned.api
  introduced: "0.1"
  names: [backups.Hook, calls.Want, calls.create, calls.wants, flow.RequestHook, ids.Ids,
    locks.ObjectLocks, pools.rows, pools.to_xml, ports.Front, resource.table_key,
    server.LINGER_SECONDS, verbs.parse_template]
  instead: oned.model.calls and oned.transactions

- package: oned.api.methods
  introduced: "0.1"
  names: [acls.LOCK, groups.LOCK, groups.admin_rules, leadership.objection, quotas.extended,
    quotas.extended_pool, users.DRIVER_MANAGED_GROUPS, users.TOKEN_TIME_MAX, zones.raft_xml]
  instead: the handlers in oned.resources

- package: oned.cli
  introduced: "0.1"
  names: [oneacl.RESOURCE_LETTERS, oneacl.RIGHT_LETTERS, oneacl.delete, oneacl.list_rules,
    onegroup.OWN_GROUP, onegroup.list_groups, onegroup.show, oneuser.list_users, oneuser.show,
    oneuser.token_create, oneuser.token_set, onezone.create, onezone.list_zones, onezone.rename,
    onezone.show, resource.ACL, resource.new_template, resource.print_title, resource.template_of,
    usage.Usage, usage.pool_usage, usage.usage_columns, verbs.add_action, verbs.add_update]
  instead: the declarations in oned.cli.programs, and oned.cli.toolkit

- package: oned.founding
  introduced: "0.1"
  names: [begin_anew, is_founded]
  instead: oned.server.forced_bootstrap

- package: oned.hooks
  introduced: "0.1"
  names: [vip.ANNOUNCEMENTS, vip.ASSERT_SECONDS, vip.LOCK_SECONDS]
  instead: oned.leader_hooks.floating

- package: oned.node
  introduced: "0.1"
  names: [core.build_core, report.follower, report.report, report.status]
  instead: Node and its /status

- package: oned.state
  introduced: "0.1"
  names: [acl.DEFAULT_RULES, acl.delete, acl.group_admin_rules, bootstrap.SERVERADMIN_NAME,
    bootstrap.refounded, counters.FIRST_COUNTS, groups.SYSTEM_GROUPS, users.PUBLIC_DRIVER,
    users.load_all, zones.SYSTEM_ZONES]
  instead: each Kind in oned.model, and oned.storage.bootstrap

- package: oned.storage
  introduced: "0.1"
  names: [mark.place, store.written_table]
  instead: oned.storage.durability_note and oned.storage.applying

- package: oned.telemetry
  introduced: "0.1"
  names: [metrics.METHODS_MAX]
  instead: oned.api.metrics

- package: oned.transport
  introduced: "0.1"
  names: [peers.SNAPSHOT_BLOCK, peers.SNAPSHOT_BYTES_A_SECOND, peers.STALL_SECONDS]
  instead: oned.node.transport.snapshot_streams

- package: oned.console
  introduced: "0.4"
  names: [selection.first_rows]
  instead: oned.api.listings.first_rows

- package: oned.resources.federation
  introduced: "0.4"
  names: [imported.welcome, roles.conflicts]
  instead: welcoming.prepare, comparison.plan

- package: oned.console
  introduced: "0.3"
  names: [problems.Problem, problems.find, problems.notices]
  instead: oned.fitness.outlook.standing

- package: oned.fitness
  introduced: "0.5"
  names: [clocks.RELEASED]
  instead: oned.fitness.zone_time

- package: oned.leader_hooks
  introduced: "0.5"
  names: [beacon.Beacon, beacon.ETHERTYPE, beacon.TOKEN_BYTES]
  instead: oned.leader_hooks.inquiry

- package: oned.server.probes
  introduced: "0.5"
  names: [network.BEACON_SECONDS, network.QUESTIONS, network.WARM_UP_SECONDS, network.witnesses]
  instead: oned.fitness.floating_ip

- package: oned.resources.usage.accounting
  introduced: "0.5"
  names: [repair.RECORDS_PER_ENTRY, showback.forget_future, showback.repair_purge_mark]
  instead: Times are limited when they are read

- package: oned.resources
  introduced: "0.3"
  names:
    - fencing.headroom.Size
    - fencing.headroom.pack
    - fencing.headroom.without_room
    - reactions.fencing.headroom.Size
    - reactions.fencing.headroom.pack
    - reactions.fencing.headroom.without_room
  instead: oned.resources.reactions.fencing.forecast

- package: oned.resources.hosts
  introduced: "0.6"
  names: [flushes.MARKING_SECONDS, flushes.StatusChange, flushes.read, flushes.record]
  instead: oned.resources.hosts.maintenance

- package: oned.console
  introduced: "0.6"
  names: [forecasts.group_of, forecasts.zone_version, forms.flushes.obstacles]
  instead: Outlook.group, Forecasts.version and one.host.maintenance

- package: oned.cli.server.onedb
  introduced: "0.6"
  names: [first_server.has_peers]
  instead: nothing, as a sealed backup always makes a first server

- package: oned.resources.zone.restores
  introduced: "0.6"
  names: [contrast.of_content]
  instead: contrast.of_definition
