"""Ensures that an order is executed once, despite crashes and changes of leader.

An *order* is the leader's request about one *subject*, a VM or an image. An *attempt* is one
agent's run of it. A later order for the subject *supersedes* it. A zone's *history* is an ID that
changes when the zone is restored.

attempt        the context that an action gets; begin reading here
action         the declaration of an action
journal        each subject's orders, their notes and their results
leader_token   refuses outdated leaders
closed_orders  refuses delayed orders whose journal was deleted
forgetting     deletes old journals
group_locks    the lock of an LVM volume group, across hosts
mounts         timeouts for directories whose mount may hang
progress       progress messages
"""
