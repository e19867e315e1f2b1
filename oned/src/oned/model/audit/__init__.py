"""The audit trail: who did what, through what, and from where.

records     how a record is stored and shown
describing  builds the record of a call, without its secrets
rates       limits the records of calls that change nothing
shares      decides whose records go when the trail is full
"""
