"""Reads the kernel's conntrack table, deletes entries and resets connections.

A flow's client connected to the service address, and the node forwards its packets to the server. A
``Conntrack`` covers one address family and the given server ports.

To reset a connection without knowing its sequence numbers, we connect to the client's own port,
with a NAT entry that makes the SYN appear to come from the service. The client's kernel already has
that connection, and replies with an ACK that carries the numbers. Our kernel does not expect it,
and answers with a valid reset (RFC 9293, 3.5.1).
"""

import asyncio
import contextlib
import socket
from collections.abc import Collection
from typing import Any, Self

from pyroute2.netlink import NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL, NLM_F_REQUEST
from pyroute2.netlink.exceptions import NetlinkError
from pyroute2.netlink.nfnetlink import NFNL_SUBSYS_CTNETLINK
from pyroute2.netlink.nfnetlink.nfctsocket import (
    IPCTNL_MSG_CT_GET,
    IPCTNL_MSG_CT_NEW,
    AsyncNFCTSocket,
    NFCTAttrTuple,
    nfct_msg,
)

from onezone_operator.cleaner.decisions import Address, Flow
from onezone_operator.cleaner.entries import ANSWERED, SYN_SENT, Entry

RESET_SECONDS = 0.5
"""Timeout of a reset. A live client's kernel answers at once."""

_ENTRY_SECONDS = 5


class Conntrack:
    """Async context manager for the conntrack entries of one address family and some server ports.

    Do not list concurrently: the kernel allows one dump per socket at a time.

    Raises:
        OSError: this process may not read or change the table.
    """

    def __init__(self, family: socket.AddressFamily, ports: Collection[int]) -> None:
        self._family = family
        self._ports = ports
        self._version = "V4" if family is socket.AF_INET else "V6"
        self._socket = AsyncNFCTSocket(nfgen_family=family)
        self._socket.register_policy({NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_NEW: Entry})

    async def __aenter__(self) -> Self:
        await self._socket.setup_endpoint()
        return self

    async def __aexit__(self, *_: object) -> None:
        self._socket.close()

    async def flows(self) -> set[Flow]:
        """List the connections to the servers' ports, except those that were reset.

        This includes closed ones, so a busy node has thousands.
        """
        return await self._list()

    async def attempts(self) -> set[Flow]:
        """List the connections to the servers' ports that have had no reply yet.

        Kernels before 5.15 ignore this filter, and return answered connections too.
        """
        return await self._list(status=0, status_mask=ANSWERED)

    async def _list(self, **filters: int) -> set[Flow]:
        """Return the TCP connections to the servers' ports that match the netlink ``filters``.

        The kernel does the filtering, because a busy node has 100,000 other entries. A dump still
        takes some milliseconds. We filter once by the service's port and once by the server's: they
        differ behind a NodePort, and older kernels cannot filter by the latter.
        """
        flows = set()
        for port in self._ports:
            for direction, end in (("orig", "dport"), ("reply", "sport")):
                wanted = self._tuple(proto=socket.IPPROTO_TCP, **{end: port})
                request = nfct_msg.create_from(**{f"tuple_{direction}": wanted}, **filters)
                flags = [f"CTA_FILTER_{direction.upper()}_FLAGS", wanted.flags]
                request["attrs"].append(["CTA_FILTER", {"attrs": [flags]}])
                async for entry in await self._socket.request(
                    request, IPCTNL_MSG_CT_GET, msg_flags=NLM_F_REQUEST | NLM_F_DUMP
                ):
                    flow = entry.flow(self._family)
                    if flow is not None and flow.server.port == port:
                        flows.add(flow)
        return flows

    async def forget(self, flow: Flow) -> None:
        """Delete a connection's entry, if it still exists."""
        with contextlib.suppress(NetlinkError):
            await self._socket.entry("del", tuple_orig=self._original(flow))

    async def reset(self, flow: Flow) -> None:
        """Delete the connection's entry, and try to reset the connection at the client.

        A failure of the reset, for example because the client is gone, is ignored.
        """
        await self.forget(flow)
        with socket.socket(self._family, socket.SOCK_STREAM) as probe:
            probe.setblocking(False)
            try:
                probe.bind((self._address_towards(flow.client), 0))
                await self._disguise(Address(*probe.getsockname()[:2]), flow)
                async with asyncio.timeout(RESET_SECONDS):
                    await asyncio.get_running_loop().sock_connect(probe, flow.client)
            except NetlinkError, OSError:
                # "Connection refused" means success. If the entry already exists, the client has
                # sent a packet in the meantime; it reaches a server that does not know the
                # connection, and that server resets it.
                return

    async def _disguise(self, own: Address, flow: Flow) -> None:
        """Add a NAT entry for a connection from the local address ``own`` to ``flow.client``.

        The client then sees that connection as coming from ``flow.service``.
        """
        client = flow.client
        service = flow.service
        ports = {
            "attrs": [
                ["CTA_PROTONAT_PORT_MIN", service.port],
                ["CTA_PROTONAT_PORT_MAX", service.port],
            ]
        }
        state = {"attrs": [["CTA_PROTOINFO_TCP_STATE", SYN_SENT]]}
        outgoing = self._tuple(
            proto=socket.IPPROTO_TCP,
            saddr=own.ip,
            sport=own.port,
            daddr=client.ip,
            dport=client.port,
        )
        message = nfct_msg()
        message["attrs"] = [
            ["CTA_TUPLE_ORIG", {"attrs": outgoing.attrs()}],
            ["CTA_TUPLE_REPLY", {"attrs": outgoing.reverse().attrs()}],
            ["CTA_PROTOINFO", {"attrs": [["CTA_PROTOINFO_TCP", state]]}],
            ["CTA_TIMEOUT", _ENTRY_SECONDS],
            [
                "CTA_NAT_SRC",
                {
                    "attrs": [
                        [f"CTA_NAT_{self._version}_MINIP", service.ip],
                        [f"CTA_NAT_{self._version}_MAXIP", service.ip],
                        ["CTA_NAT_PROTO", ports],
                    ]
                },
            ],
        ]
        flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL
        async for _ in await self._socket.request(message, IPCTNL_MSG_CT_NEW, msg_flags=flags):
            pass

    def _address_towards(self, client: Address) -> str:
        """Return the local address of the route to the client. No packet is sent."""
        with socket.socket(self._family, socket.SOCK_DGRAM) as probe:
            probe.connect(client)
            return str(probe.getsockname()[0])

    def _tuple(self, **fields: Any) -> NFCTAttrTuple:
        """Build a conntrack tuple (protocol, addresses, ports) of this address family."""
        return NFCTAttrTuple(family=self._family, **fields)

    def _original(self, flow: Flow) -> NFCTAttrTuple:
        """Build the conntrack tuple of a flow's original direction, from client to service."""
        return self._tuple(
            proto=socket.IPPROTO_TCP,
            saddr=flow.client.ip,
            sport=flow.client.port,
            daddr=flow.service.ip,
            dport=flow.service.port,
        )
