"""Keeps a restored zone from harming what its hosts did after the restored point.

Each restore begins a new history of the database, and opens a comparison. In the *restore survey*,
the zone examines each *comparison source*, which is a host or a shared datastore. What one source
has of one VM is a *sighting*. It may include the VM's record, an encrypted copy of its definition,
whose stamp says when it was written. A VM that disagrees with the database gets a difference: it is
locked, and its addresses and images are held, until an administrator reclaims it
(``oned.resources.zone.reclaiming``).

Begin with ``precautions``, then read ``progress`` and ``judging``.

- ``precautions`` makes the first change of a new history, which opens the comparison
- ``future`` reads later copies of the database
- ``baseline`` tells which records are newer than the database
- ``former_ids`` tells which IDs in such records mean the same as in the database
- ``sources`` lists what to survey, and ``sightings`` groups the answers by VM
- ``rosters`` tells of the hosts that are newer than the database
- ``judging`` collects that evidence, ``verdicts`` evaluates it, and ``contrast`` compares versions
- ``definitions`` splits a version into the parts that are compared
- ``differences`` stores a verdict, with ``reservations`` and ``holds``
- ``billing`` stops billing a VM that has ended
- ``gateways`` compares gateways
- ``progress`` has the transactions of ``controller.comparer``
- ``methods`` has ``one.zone.differences`` and ``one.zone.giveup``
- ``copies`` keeps the zone inactive while ``original`` finds the zone that it was copied from alive
- ``testimony`` is what a host tells ``original`` and ``reverts`` before its first use
- ``takeovers`` handles a host's report that another zone has replaced this one
- ``reverts`` detects that the servers' volumes were rolled back without a restore
- ``federated`` explains to administrators what a restore does in a federation

``oned.model.comparison`` has what other resources must refuse meanwhile.
"""
