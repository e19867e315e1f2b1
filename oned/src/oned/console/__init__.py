"""The web console, which every server serves below ``/console/`` on the API's port.

It has no rights of its own: each read and action passes the API's checks as the logged-in user.

routes     the HTTP paths; ``guards`` has the checks and headers, and ``assets`` the files
logins     logging in and out, with the tickets of ``oned.api.logins.tickets``
live       the WebSocket of a page, which gets a view again whenever it changes
views      what pages show, read by a ``viewer`` from this server's tables
journal    which objects have changed, so that a ``selection`` need not read a long list again
peers      asks other servers for what only they know
actions    what buttons do; ``outcomes`` finds out what a lost answer would have said
static     the pages: plain ES modules and CSS
"""
