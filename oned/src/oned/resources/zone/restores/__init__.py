"""Keeps a restored zone from harming what its hosts did after the restored point.

precautions   the change with which every new history begins; it opens the comparison
future        what later copies of the database say
baseline      which records are newer than the database
former_ids    which IDs in such records mean the same as in the database
sources       the hosts and shared datastores to survey
sightings     what they have of each VM
judging       collects that evidence for ``verdicts``, which ``contrast`` puts into words
differences   stores a verdict, with ``reservations`` and ``holds``
progress      the decisions of ``controller.comparer``
methods       ``one.zone.differences`` and ``one.zone.giveup``
copies        keeps the zone inactive while ``original`` finds the zone that it was copied from
reverts       recognizes volumes that went back in time without a restore

``oned.model.comparison`` has what other resources must refuse meanwhile.
"""
