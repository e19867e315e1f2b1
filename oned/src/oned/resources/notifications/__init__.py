"""Decides what the zone tells its administrators by mail, chat or webhook, and stores what it told.

``oned.server.notifier`` runs these decisions, and sends the messages. Terms:

- A receiver is a named URL that gets messages or, as a heartbeat, a request each minute.
- An *incident* is something that is reported once and has no end: a failover, a fenced host or a
  restarted VM. All else in a message comes from the list of standing problems.
- A *receiver's ledger* has what it was told. Each message is the difference between the ledger and
  the present, so no queue grows while a receiver is down.
- A *delivery* is the record of one message that a receiver has accepted.

Begin with ``watch``.

- ``watch`` decides when a message is due, and ``messages`` writes it
- ``ledgers``, ``receivers`` and ``incidents`` define what is stored
- ``methods`` has the API, and ``recording`` the leader's own changes
"""
