"""``kubectl onezone``: the administrator's commands, which work without the operator.

It reads the Kubernetes API and, through its pod proxy, the servers, with the user's credentials. It
then evaluates the facts with the operator's pure code. ``gather`` reads; ``view`` and ``report``
are pure.
"""

from onezone_operator import compat

compat.install(__name__)
