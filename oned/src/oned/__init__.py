"""The OpenNebula front-end daemon in Python, made highly available by Raft.

A zone is the control plane of one cloud: a few servers, each an ``oned`` process with its own copy
of the database. Their leader executes all changes, and sends orders to the agent on each host, a
machine that runs VMs.

ARCHITECTURE.md lists the packages. Begin reading at ``server.assembly``, which wires a server
together, or at ``api.dispatcher`` to follow a call.

docs/reference/glossary.md defines the terms that users meet, such as order, placement and zone
level. Each other term is defined in the package that uses it. Several packages share these:

- A *draft* collects the writes of one transaction. They become its *change*: the SQL statements of
  one Raft log entry. A *derived row* is computed from an object whenever the object is written.
- An object's *body* is its stored XML.
- A *memory checkpoint* is a file with a suspended guest's memory. A *backup checkpoint* is a dirty
  bitmap or snapshot that tracks a disk's changes since a backup.
- To *adopt* an imported VM or image is to have a host take over the guest or files that OpenNebula
  has left.
- The *roster* is the encrypted list of the zone's hosts, of which each hypervisor has a copy.
- A *password digest* is OpenNebula's form of a password: its SHA-256 in hex, or its SHA-1 in an old
  database.
- A *login attempt* is one visit to an identity provider's login page.
- A *failure's kind* tells the client whether a retry is safe.
- A *leap* is a sudden jump of the servers' wall clocks.
- A *host question* asks the other servers to try an SSH login to a host, and a *kept login*
  (``session``) stays open so that a failure is noticed quickly.
- A *group-lock ticket* identifies one request of an order for the lock of a volume group.
- A *slice* is the work that a long computation does between two pauses, which keep the server
  responsive.
- In an archive, an *archive base* is a snapshot of the zone, and an *archive segment* is a file of
  consecutive log entries. *Upkeep* takes bases, and deletes expired files.
- A *sealing deposit* is a set of files that root has encrypted in advance for a server's backups,
  because the server's user cannot read them. A sealed backup's *manifest* holds the zone's keys and
  settings.
- A *cold start* is one before which all servers were down.
- In a federation, a *denial* is a user's lockout or a revoked token that a zone enforces locally
  until the master has applied it. A *succession* is a zone's new certificate, signed with its
  former key. A *federation branch* is one history of the shared rows; all other rows are *local*.
- A *shared range* is an address range in which an address can have several holders.
- After a restore, a comparison source is *awaited* until it has answered, and a *VM's standing* is
  the result of its comparison so far. A *record stamp* says how new a VM record is. A *detached
  record* has a directory of its own, because its VM has none.
- A VM's *outlook* predicts what would happen to it if its host failed.
"""

__version__ = "0.8.0"
