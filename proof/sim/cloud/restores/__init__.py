"""Restores in the middle of a run with VMs: the tables go back in time, and the hosts do not.

guests         what guests have written, and what their users have agreed to lose
judge          the rules that hold at every moment, whatever the tables say
outcome        the rules that hold once the differences are reclaimed
world          a cloud whose servers can be replaced by a restored zone
people         users, who continue to work after a restore
administrator  lists and reclaims the differences
run            one seed
"""
