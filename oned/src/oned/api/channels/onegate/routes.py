"""Authenticates and answers the OneGate requests of guests, the systems inside VMs.

Any server serves reads, and updates go to the leader. A guest acts as its VM's owner.

``work`` holds the client's address, and the account that is charged for the request's CPU time.
"""

import hmac
import re
from dataclasses import replace
from http import HTTPStatus
from typing import override

import msgspec

from oned.api.channels.http_access import Refusal
from oned.api.channels.onegate import updates
from oned.api.channels.onegate.messages import UPDATE_VM, Reply, Request
from oned.api.channels.onegate.views import Json, Views
from oned.api.dispatcher import Dispatcher
from oned.api.freshness import REMOVED, Tables
from oned.api.leader import Leader
from oned.api.logins.authenticator import LacksKey
from oned.api.peer_calls import PeerFailure
from oned.api.services import Services
from oned.base.errors import ProposalError, StorageError, TemplateError
from oned.model.access.callers import SERVER, Caller
from oned.model.accounts import denials
from oned.model.audit import describing
from oned.model.calls import failures
from oned.model.calls.call import Call
from oned.model.calls.failures import Code, Failure, Leaderless
from oned.model.calls.registry import Registry, integer
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common.verbs import APPEND, REPLACE
from oned.resources.accounts import receipts
from oned.resources.vms.contextualization import gate_tokens
from oned.resources.vms.model import Vm
from oned.transactions.fair_scheduling import Work
from oned.transactions.holding import HeldCall, Holder
from oned.transactions.readers import Current

_ID = re.compile("[0-9]{1,9}")
_REFUSED = describing.action("onegate", integer("vm_id"))
_STATUS = {Code.AUTHORIZATION: 403, Code.NO_EXISTS: 404}


class _Held(HeldCall):
    """A guest's request. ``reign`` is the term and the leader when its last attempt began."""

    is_repeatable: bool
    reign: tuple[int, int] = (0, 0)


class _Holding(Holder[_Held]):
    """Holds a repeatable request, unless this server has led throughout its attempt."""

    INTERRUPTIONS = (Leaderless, PeerFailure)

    def __init__(self, services: Services, leader: Leader) -> None:
        self._leads = services.database.leads
        self._leader = leader

    @override
    def _judge(self, call: _Held, reason: Exception) -> Failure:
        assert isinstance(reason, Failure)
        if not call.is_repeatable or (self._leads() and self._leader.reign() == call.reign):
            raise reason
        return reason

    @override
    def _is_repeatable(self, call: _Held) -> bool:
        return call.is_repeatable

    @override
    def _deadline(self, call: _Held) -> float:
        return call.deadline or self._leader.hold_until(is_lost=bool(call.lost))

    @override
    async def _wait(self, call: _Held) -> bool:
        return await self._leader.wait(call.deadline)


class Routes:
    def __init__(self, services: Services, registry: Registry, dispatcher: Dispatcher) -> None:
        self._services = services
        self._registry = registry
        self._dispatcher = dispatcher
        self._holding = _Holding(services, dispatcher.leader)

    async def answer(self, request: Request, work: Work, *, may_forward: bool) -> Reply:
        """Catch up with the leader, and answer a guest's request. Expected errors become replies.

        A follower sends an update to the leader if ``may_forward``, and otherwise replies 503. The
        guest's own server holds the request through an election.
        """
        services = self._services
        leader = self._dispatcher.leader
        if request.method == "PUT" and may_forward:
            if services.zone.value.level >= receipts.RECEIPTS.level:
                request = msgspec.structs.replace(request, key=services.new_key())

        async def attempt(call: _Held) -> Reply:
            call.reign = leader.reign()
            reply = await self._attempt(request, work, may_forward=may_forward)
            if reply.status == HTTPStatus.SERVICE_UNAVAILABLE:
                raise Leaderless(failures.transient(reply.text))
            return reply

        is_repeatable = may_forward and (bool(request.key) or request.method != "PUT")
        try:
            return await self._holding.run(_Held(is_repeatable), attempt)
        except Failure as failure:
            return Reply(503, failure.text)

    async def _attempt(self, request: Request, work: Work, *, may_forward: bool) -> Reply:
        """Do the work of ``answer`` once. Raise ``PeerFailure`` if the leader has not replied."""
        services = self._services
        if services.database.is_removed:
            return Reply(503, REMOVED)
        try:
            if await services.freshness.catch_up() is not Tables.CURRENT:
                return Reply(503, failures.NO_LEADER)
            if reason := services.why_closed():
                return Reply(503, f"Cannot process request, {reason}")
            return await self._serve(request, work, may_forward=may_forward)
        except PeerFailure:
            raise
        except Refusal as refusal:
            return Reply(refusal.status, str(refusal))
        except Failure as failure:
            return Reply(_STATUS.get(failure.code, 500), failure.text)
        except TemplateError as error:
            return Reply(400, str(error))
        except ProposalError as error:
            return Reply(503, failures.from_proposal(error).text)
        except StorageError:
            return Reply(503, failures.NO_DATABASE)

    async def _serve(self, request: Request, work: Work, *, may_forward: bool) -> Reply:
        """Authenticate the guest, charge ``work`` to the VM's owner, and run the request.

        Errors propagate. A request that is forbidden (403) or an invalid update is first recorded
        in the audit trail, and a ``Failure`` is passed to ``Audit.refusal``.
        """
        services = self._services
        vm, owner = self._authenticate(request, work.address)
        work.account = services.turns.account(owner.uid)
        work.is_authenticated = True
        try:
            return await self._run(request, vm, owner, may_forward=may_forward)
        except (Refusal, TemplateError) as error:
            is_forbidden = isinstance(error, Refusal) and error.status == HTTPStatus.FORBIDDEN
            if is_forbidden or request.method == "PUT":
                code = Code.AUTHORIZATION if is_forbidden else Code.RPC_API
                services.audit.note(owner, _REFUSED, [vm.oid], error=code.name)
            raise
        except PeerFailure:
            raise
        except Failure as failure:
            services.audit.refusal(owner, _REFUSED, [vm.oid], failure)
            raise

    async def _run(self, request: Request, vm: Vm, owner: Caller, *, may_forward: bool) -> Reply:
        """Answer an authenticated GET, or apply or forward a PUT to the guest's own VM.

        Raises ``Refusal`` for any other request. A follower that may not forward replies 503.
        """
        if request.method == "GET":
            document = msgspec.json.encode(await self._read(request, vm, owner))
            return Reply(200, msgspec.json.format(document, indent=0).decode())
        if request.method != "PUT" or request.path not in ("/vm", f"/vms/{vm.oid}"):
            raise Refusal(403, "A guest may only read and update its own VM")
        if self._services.database.leads():
            await self._update(request, vm, owner)
            return Reply(200)
        if may_forward:
            return await self._forward(request, owner, owner.address)
        return Reply(503, failures.NO_LEADER)

    def _call(self, caller: Caller) -> Call:
        """Create the context in which ``caller`` reads this server's current tables."""
        return self._services.call("onegate", caller, Current(self._services))

    def _authenticate(self, request: Request, address: str) -> tuple[Vm, Caller]:
        """Verify the guest's token, and return its VM and the VM's owner.

        Raises:
            Refusal: the VM or the token is invalid, or the owner or the token's signer is disabled.
                The failed login is audited. Also if this server cannot decrypt the signer's key.
        """
        call = self._call(SERVER)
        vm = Vm.load(call.reader, int(request.vm)) if _ID.fullmatch(request.vm) else None
        token = gate_tokens.token(call, vm) if vm and vm.lifecycle_state.exists else ""
        if vm and token and request.token.isascii() and hmac.compare_digest(token, request.token):
            signer = gate_tokens.signer(call, vm)
            owner = denials.load(call.reader, vm.uid)
            if signer and owner and denials.add_to(call.reader, signer).enabled and owner.enabled:
                return vm, replace(gate_tokens.owner_of(owner, vm), address=address, via="onegate")
        if self._services.observed.lacks_key():
            raise Refusal.of(LacksKey())
        self._services.audit.login("", address, via="onegate", way="token", error="AUTHENTICATION")
        raise Refusal(401, "Not authorized")

    async def _read(self, request: Request, vm: Vm, owner: Caller) -> Json:
        """Return the JSON document at the request's path. Raise ``Refusal`` for an unknown path."""
        views = Views(self._services, self._registry, self._call(owner), vm)
        match request.path.split("/")[1:]:
            case []:
                return {"vm_info": f"{self._services.config.onegate.endpoint.rstrip('/')}/vm"}
            case ["vm"]:
                return {"VM": views.vm(vm.oid)}
            case ["vms", oid] if _ID.fullmatch(oid):
                return {"VM": views.vm(int(oid))}
            case ["vrouter"]:
                return {"VROUTER": views.router()}
            case ["vnet", oid] if _ID.fullmatch(oid):
                extended = request.parameters.get("extended", "").lower() == "true"
                return {"VNET": await views.network(int(oid), extended=extended)}
            case _:
                raise Refusal(400, "OneGate server doesn't support this feature")

    async def _update(self, request: Request, vm: Vm, owner: Caller) -> None:
        """Set (``type=1``) or delete (``type=2``) attributes in the VM's user template.

        This runs ``one.vm.update``, so that its checks, hooks and events apply. Raises ``Refusal``
        if the request is invalid or names a protected attribute.
        """
        update = self._registry.get("one.vm.update")
        config = self._services.config
        data = request.parameters.get("data", "")
        match request.parameters.get("type", "1"):
            case "1":
                template = updates.parse(data)
                updates.check_names(config, template.names(), "modified")
                text = template.to_text()

                def handler(call: Call, *_: object) -> object:
                    """Merge the guest's attributes into the VM's user template."""
                    return update.handler(call, vm.oid, TemplateArgument(template), APPEND)

            case "2":
                name = data.strip().upper()
                text = ""
                updates.check_names(config, [name], "deleted")

                def handler(call: Call, *_: object) -> object:
                    """Remove the attribute from the user template. Raise ``Failure`` if absent."""
                    rest = call.load(Vm, vm.oid).template.copy()
                    if name not in rest:
                        raise failures.internal_error("attribute not found")
                    rest.remove(name)
                    return update.handler(call, vm.oid, TemplateArgument(rest), REPLACE)

            case _:
                raise Refusal(400, "type must be 1 (set) or 2 (delete)")
        method = replace(update, handler=handler)
        changes = self._dispatcher.changes
        arguments = [vm.oid, text, APPEND]
        call = method, arguments, owner, lambda: self._authenticate(request, owner.address)[1]
        if request.key:
            await changes.keyed.carry_out(*call, receipts.Once(request.key, method.name, arguments))
        else:
            await changes.carry_out(*call)

    async def _forward(self, request: Request, owner: Caller, address: str) -> Reply:
        """Send a guest's update to the leader. Return its reply, or raise ``PeerFailure``."""
        procedure = replace(UPDATE_VM, is_idempotent=bool(request.key))
        leader = self._dispatcher.leader
        send = leader.attempt if request.key else leader.call  # With a key, ``answer`` repeats it.
        return await send(procedure, request, uid=owner.uid, address=address)
