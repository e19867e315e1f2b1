"""The simulator with lasting faults that hit one server, several or all.

faults      each fault of a server, in each scope
watch       applies the rules of ``proof.availability`` to the true state of the world
floating_ip the network of the floating IP
trial       wires these together
scenarios   what a zone must do beyond those rules
verdicts    the scenario that compares the list of problems with a real failover
run         one seed: a scenario, or one lasting fault with brief ones beside it
"""
