"""Warnings for an administrator who adds a server to a zone. No I/O."""

from collections.abc import Iterator, Sequence

lazy from lxml import etree


def after_adding(servers: Sequence[etree._Element], name: str) -> Iterator[str]:
    """Yield a warning if other servers do not answer, and one if the number of servers is even.

    Args:
        servers: SERVER elements of the zone, each with the STATE that it reports.
        name: of the server that was added, which need not answer yet.
    """
    silent = [
        server.findtext("NAME") or ""
        for server in servers
        if server.findtext("STATE") == "error" and server.findtext("NAME") != name
    ]
    if silent:
        yield (
            f"Warning: in error state: {', '.join(silent)}. Start or repair them before you add"
            " more servers; their logs say what is wrong."
        )
    if servers and len(servers) % 2 == 0:
        tolerated = len(servers) // 2 - 1
        failures = {0: "no failure", 1: "only 1 failure"}.get(tolerated)
        yield (
            f"Warning: the zone has {len(servers)} servers now, and tolerates"
            f" {failures or f'only {tolerated} failures'}. Add another one to tolerate"
            f" {tolerated + 1}."
        )
