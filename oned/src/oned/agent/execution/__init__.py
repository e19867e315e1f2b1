"""Ensures that an order is executed once, despite crashes and changes of leader.

A later order for the same VM or image *supersedes* an earlier one.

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
