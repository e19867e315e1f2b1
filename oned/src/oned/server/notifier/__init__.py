"""Sends the notifications that ``oned.resources.notifications`` decides on.

- ``notifier`` is the loop, which runs on every server
- ``deliveries`` keeps what was sent until the log has it
- ``sending`` starts ``sender``, a process that sends one message and ends
"""
