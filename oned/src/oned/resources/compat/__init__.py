"""Data migrations that only the databases of earlier releases need.

A data migration converts the stored rows of a table in batches, while the zone runs. It starts when
the zone's level, the version of its stored formats, rises. Begin with
``oned.model.calls.data_migrations``, which defines the mechanism.

- ``clear_secrets`` encrypts the secrets that release 0.1 stored as clear text
- ``level4`` moves lists out of the XML bodies of release 0.2, into rows
- ``provider_tokens`` shortens the endless tokens that release 0.5 left to linked accounts
- ``router_leases`` corrects the lease quotas that release 0.3 counted

If a method must wait for the end of a data migration, that migration is defined beside the method
instead.
"""
