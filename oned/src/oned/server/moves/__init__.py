"""Moves servers to new addresses, also when the old ones are gone and there is no quorum.

``oned move`` writes the new addresses to a file on each server, and changes neither log nor tables.
Servers use them in place of the registered ones, and so find each other and elect a leader. That
one commits them as an ordinary change of members, and each server then deletes its file.

Begin with ``plan``, which defines a move and the file. ``mover`` carries moves out in a running
server. ``displacement`` keeps a server out of its zone while it is at an unexpected address.
"""
