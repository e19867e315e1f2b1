"""The I/O of ``oned.resources.zone.restores.reverts``, for volumes that went back in time.

check   holds a leader's work after a cold start, asks the witnesses, and begins the new history
hosts   leaves marks on hosts, and asks those that the check has missed
"""
