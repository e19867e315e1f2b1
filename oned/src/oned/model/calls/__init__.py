"""The building blocks of API methods: declarations, the call context, changes and failures.

A method's *handler* is a plain function without I/O, and one run of it is a decision. It reads
through a ``Call``, and collects its writes in a ``Draft``. These become the call's change: the SQL
statements of one Raft log entry. A handler refuses a call by raising ``Failure``.

Begin reading at ``call``, and then ``draft``.

call              the context of a decision; ``access`` checks the caller's rights
draft             collects writes; ``json_rows`` stores typed values through it
registry          declares methods; ``values`` and ``template_argument`` are their arguments' types
failures          error codes and messages; ``subjects`` names the input at fault, and ``wording``
                  has everyday terms
replies           sends a failure's details as HTTP headers; ``opennebula_failures`` infers them
                  where they are missing
reason_codes      names the errors that code has to recognise
slices            splits long work into steps; ``long_changes`` uses that to change many objects
effects           side effects that a call can request; ``ordering`` builds orders for hosts
tasks             links a call to the work that continues after it, and stores how that ends
data_migrations   converts stored rows to a new format
"""
