"""The logic of federation, without I/O. ``oned.federation`` runs it, and talks to other zones.

The master zone changes the shared rows: users, groups, ACL rules, VDCs, zones and marketplaces. Its
slaves copy them from the master's log, or as a *federation snapshot* in pages. An *account* is a
user or a group. ``oned.model.federation`` defines the rows and messages.

Begin with ``shared``, ``serving`` and ``copying`` for replication, and with ``methods`` for the
API.

A join passes through five modules, in this order:

- ``admission``, in both zones, is the handshake. It creates the token, builds the new zone's
  application, and checks its certificate and oneadmin's password in the master.
- ``welcoming``, in the master, is called by ``admission``. It redeems the token, chooses the new
  zone's ID, and stores the zone as a member.
- ``joining``, in the new zone, stores the master's answer, which makes the zone a slave.
- ``settling``, in the new zone, runs afterwards if the zone has accounts of its own. It offers them
  to the master, and changes their local IDs and names to those that the master assigns.
- ``adoption``, in the master, answers those offers: it creates the accounts, or reserves IDs.

The new zone then copies its first snapshot. These modules support a join:

- ``inventories`` lists a zone's shared objects, and ``comparison`` compares two such lists
- ``departures`` stores a zone's state when it leaves, for a later join
- ``renumbering`` changes an account's ID in all local rows
- ``imported`` reports the rows that an imported OpenNebula slave loses

Replication:

- ``shared`` lists the shared tables, and logs their changes
- ``serving`` reads records and pages for another zone, and ``copying`` stores them
- ``secrets`` re-encrypts attributes, and ``owners`` guards against reused account IDs
- ``denials`` and ``cleanups`` apply a slave's lockouts and deletions in the master

Membership:

- ``roles`` invites, leaves and expels, and ``promotion`` changes the master
- ``certificates``, ``keys`` and ``expulsions`` create, replace and revoke certificates
- ``upkeep`` raises the federation's level, and ``settings`` interprets oned.conf
- ``status`` and ``overview`` report to administrators

Recovery of a restored master:

- ``recovery`` takes newer rows from a slave, according to the ``findings`` of a survey
- ``differences`` describes those rows, and ``recovered`` creates their audit records
- ``rebuilds`` tracks the password and endpoint that a rebuild has set
"""
