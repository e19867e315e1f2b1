"""Real servers under a nemesis: their clients' histories are judged, their tables compared.

The servers are those of ``lab.zonelab``.

clients   workers over XML-RPC, who write down what they were told
nemesis   faults, each with a start and a stop, in an order drawn from a seed
judgement what must hold once the zone has healed
table     the summary, and the page that keeps it
"""
