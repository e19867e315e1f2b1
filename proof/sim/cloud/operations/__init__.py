"""One module for each family of operations. Each may have these dictionaries.

VERBS           the calls of random users and of scripts
CASES           what the sweep runs; together they must reach every declared step
FAILURE_STATES  by host action, the states in which a VM may end if a fault makes it fail
"""
