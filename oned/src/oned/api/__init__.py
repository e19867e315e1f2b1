"""The public port: XML-RPC over HTTP, logins, and forwarding to the leader.

No method is implemented here: those are in ``oned.resources``.

server          listening, routes and shutdown; ``simple_http`` parses the usual request itself
http_calls      requests and answers of calls; ``bodies`` reads them within a memory budget
dispatcher      the way of a call through ``steps``: start here
xmlrpc          the codec; ``long_answers`` and ``listings`` stream large responses
logins          checks sessions; ``ldap_logins`` first asks the directory, if there is one
freshness       waits until this server has every acknowledged write
leader          finds the leader; ``forwarding`` sends it a request, which ``attempts`` watches
peer_calls      typed calls between the zone's servers; ``compat`` reaches older releases
channels        backups, tunnels, uploads, events and OneGate
services        the state that all calls share, such as ``metrics``
"""
