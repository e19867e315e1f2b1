"""The audit trail: who did what, through which interface, and from where.

A record describes one call. An *audit note* is the record of a call that changed nothing, such as a
login. ``oned.transactions.audit`` creates both. Begin reading at ``records``.

records     how a record is stored and shown
describing  builds the record of a call, without its secrets
reads       remembers the recorded reads of credentials
comparing   finds what a change does to each object, from its rows before and after
facts       declares the values that are compared; ``template_facts`` does so for templates
audiences   decides what users and group administrators see of a record
sentences   puts a record into words
rates       limits the rate of notes
shares      decides whose records are deleted when the trail is full
gaps        records when auditing was turned off and on
histories   keeps the IDs of records unique after a restore
"""
