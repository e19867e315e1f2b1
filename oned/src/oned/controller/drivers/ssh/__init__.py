"""The SSH driver, which runs ``oned.agent`` on hosts.

The agent carries out the leader's orders and queries, and exchanges JSON lines with it over its
standard input and output. Begin with ``launch``.

- ``driver``: imports the rest once a zone has hosts
- ``login``: the key, the settings and the SSH handshake
- ``known_hosts``: finds the keys of one host
- ``launch``: installs and starts the agent
- ``connection``: calls to the agent, and liveness checks
- ``replies``: validates the agent's replies
- ``streams``: byte streams to programs on a host
- ``uploads``: sends a user's file from the leader to a host
- ``advice``: error messages with remedies
"""
