"""Hosts that are reached over SSH, where ``oned.agent`` does the work.

driver       loads the rest when a zone has hosts
login        key, known hosts and the SSH handshake
launch       installs the agent and starts it
connection   calls to the agent, and whether it still answers
replies      checks what the agent says
uploads      sends a user's file from the leader to a host
advice       what to do about each failure
"""
