"""Three federated zones in one simulation. Each is a ``World``, and keeps all rules of a zone.

link    the calls between zones, in place of the TLS port
world   a zone whose servers run the shipped ``Federation``
judge   the rules of a federation
users   clients that change shared objects through any zone
trial   joins the zones, and waits until they agree
faults  partitions between zones, promotions, and the faults of a zone
run     one seed
"""
