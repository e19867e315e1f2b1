"""The agent: the program on each host that executes the leader's orders and reports on the host.

The leader copies this package to a host and starts it over SSH. So it imports Python's standard
library and its own modules, and nothing else.

Terms:

- An order is a request that the host must execute once, however often it is sent. Its *subject* is
  the VM or image that it acts on, and its work holds the name and arguments of an *action*. A later
  order for the same subject supersedes (cancels) an earlier one.
- An *attempt* is one agent's run of an order. After a crash, another attempt continues it.
- The journal stores each subject's latest orders and their results on the host.
- A *query* is a request that is safe to repeat, and so is not journaled.
- The *leader token* identifies a leader by its Raft term and its zone's history, an ID that changes
  when the zone is restored. A host refuses leaders with an older token.
- A *block mirror* is libvirt's block copy job.
- A *switch* is an Open vSwitch bridge.
- An order is *closed* once the leader has declared it over.
- In a function's parameters, ``work`` holds the arguments of the leader's order, and ``attempt`` is
  this agent's run of it. Programs inherit ``lock``, so that it stays held for as long as they run.

Begin reading at ``agent``. It gets orders from ``serve``, and runs one of the ``actions`` under the
rules of ``execution``. Actions use ``guests``, ``storage``, ``network``, ``migration`` and
``backups``. All these reach the host only through the interfaces in ``system`` and ``facets``, so
that the simulator can replace their real implementation, ``linux``. ``protocol`` has the types of
the messages.
"""
