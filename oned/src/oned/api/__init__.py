"""Serves the public ports: XML-RPC over HTTP, logins, and forwarding to the leader.

No API method is implemented here: those are in ``oned.resources``. Start reading at ``dispatcher``.

A call's first parameter is the *session*, usually ``user:password``, from which authentication
derives the *caller*. An *XML-RPC fault* is an XML-RPC protocol error, while a *failure* is an error
in OpenNebula's result array. Long requests and answers are handled in pieces, within a memory
budget.

- ``server`` listens, routes by path, and shuts down.
- ``http_calls`` handles the HTTP side of calls; ``bodies`` reads requests, and ``clients`` finds
  their source address.
- ``simple_http``, ``short_response`` and ``simple_calls`` are a fast path for typical calls.
- ``dispatcher`` takes a call through ``steps``.
- ``xmlrpc`` is the codec; ``long_answers`` and ``listings`` stream large responses.
- ``logins`` checks sessions; ``ldap_logins`` and ``oidc_logins`` keep the accounts of external
  users up to date, and ``suspensions`` ends their access.
- ``freshness`` waits until this server has every acknowledged write.
- ``leader`` finds the leader; ``forwarding`` sends it a request, which ``attempts`` watches.
- ``shown_parts`` makes a console's call act only on the disk or snapshot that its dialog showed.
- ``peer_calls`` has typed calls between the zone's servers.
- ``auditor`` stores, logs and trims audit records in the background.
- ``channels`` has backups, tunnels, uploads, events and OneGate.
- ``services`` holds the state that all calls share, such as ``metrics``.

Terms:

- A *call* is one XML-RPC request.
- To *catch up* is to wait until this server has applied the leader's committed writes.
"""
