"""The Raft consensus core, without I/O.

There is no asyncio, clock or randomness here. The inputs are events and the time (monotonic
seconds), and the outputs are messages, writes and the next deadline. ``oned.node`` drives it in
production, and the simulator in tests.
"""
