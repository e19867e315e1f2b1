"""The steps of an XML-RPC call, which ``oned.api.dispatcher`` runs in this order.

1. ``parse`` decodes the body, and finds the method.
2. ``authenticate`` turns the session string into a caller.
3. ``route`` decides whether this server runs the call, or forwards it to the leader.
4. ``execute`` runs the method.
5. ``answer`` encodes errors, and records metrics.

Start reading at ``request``, which has the values that pass between the steps: an *envelope* is an
unparsed body with its HTTP context, and an *API request* is the parsed call. ``system`` has the
methods that take no session, such as ``system.multicall``.
"""
