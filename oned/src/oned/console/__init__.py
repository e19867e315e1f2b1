"""The web console, which every server serves below ``/console/`` on the API's port.

It has no rights of its own: each read and action passes the API's checks as the logged-in user.

routes            the HTTP paths; ``guards`` has the checks and headers, and ``assets`` the files
logins            logging in and out, with the tickets of ``oned.api.logins.tickets``
live              the WebSocket of a page, which resends a view when it changes; ``ticks`` times it
views             what pages show, read by a ``viewer`` from this server's tables
changed_objects   what has changed, so that a ``selection`` need not read a long list again
cache             what lists are searched and sorted by, shared by all pages
peers             asks other servers for what only they know
problems          turns the servers' reports into warnings
capacity          adds up storage, counting what is shared once
names             of objects; ``tasks`` names calls, and ``messages`` presents stored errors
forms             what buttons do; ``submits`` describes them, and carries each out exactly once
actions           what the buttons of 0.3's pages do, with ``outcomes``: they outlive an upgrade
ssh_keys          reads public keys as people paste them
static            the pages: plain ES modules and CSS, which ``bundle`` joins
"""
