"""``kubectl onezone``: the administrator's commands. Those that read need no running operator.

The plugin reads the Kubernetes API and, through its pod proxy, the servers, with the user's
credentials. It evaluates these facts with the operator's pure code. Most changes are requested with
a task, a OneZoneTask that the operator executes.

Begin with ``main``, which has the commands that only read.

- ``operations``, ``console``, ``reclaim``, ``sealing``, ``ssh``: the other commands.
- ``gather``, ``preview``: read the facts, and plan fixtures (resources such as OneHost).
- ``view``, ``fixtures``, ``report``, ``copies``: build the output, without I/O.
- ``follow``: creates tasks and waits for them. ``direct``: calls the leader instead.
- ``session``, ``files``, ``completion``: options, input files and shell completion.
"""
