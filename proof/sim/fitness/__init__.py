"""The simulator with servers that are alive, but unfit to lead.

faults      impairments, and each seed's plan of them
transfers   the rules of automatic transfers
scenarios   what a zone must do about an impairment, each within a time limit
run         one seed: a scenario, or random impairments
cloud       the same with hosts and VMs, which one server's clock or view must not harm
"""
