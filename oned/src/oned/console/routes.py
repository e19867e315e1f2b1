"""Serves the web console's HTTP paths, below ``/console``."""

from base64 import b64encode
from collections.abc import Awaitable, Callable
from contextlib import suppress

from aiohttp import web

from oned.api.channels.http_access import Refusal
from oned.api.server import ApiServer
from oned.base.errors import StorageError
from oned.console import guards, peers, submits
from oned.console.assets import Assets
from oned.console.cache import Cache
from oned.console.changed_objects import Journal
from oned.console.form_requests import FormRequests
from oned.console.guards import PATH, json_response
from oned.console.live import Pages
from oned.console.logins import Logins
from oned.console.manual import Manual
from oned.console.viewer import LoggedOut, catch_up
from oned.console.views import cost
from oned.console.views.base import Json, Query, Shared, View
from oned.console.views.operations import LocalOperationsView
from oned.console.views.zone import ServerView
from oned.model.calls import failures
from oned.model.calls.failures import Code, Failure, FailureKind
from oned.transactions.feed import Feed
from oned.transactions.problem_index import ProblemIndex
lazy from oned.console.sign_on import SignOn

_FOR_PEERS: dict[str, type[View]] = {"server": ServerView, "operations": LocalOperationsView}


class Console:
    """Adds the console to an API server, unless oned.conf turns it off.

    Args:
        server: the API.
        feed: the row changes that this server applies.
        report: see ``Shared``.
        problems: the server's index, if it has one already.
    """

    def __init__(
        self,
        server: ApiServer,
        feed: Feed,
        report: Callable[[], Json],
        problems: ProblemIndex | None = None,
    ) -> None:
        """Build the console, and add its routes to ``server``.

        If oned.conf disables it, only a login is served: ``oneuser token-create --code`` needs it.

        ``feed`` delivers row changes, and ``report`` returns this server's status.
        """
        self._api = api = server.internals
        settings = api.services.config.console
        journal = Journal(feed)
        assets = Assets(settings.novnc)
        problems = problems or ProblemIndex(server.changes, feed)
        self._shared = Shared(journal, Cache(journal), peers.Survey(), assets, report, problems)
        self._forms = FormRequests()
        self._logins = Logins(api)
        self._pages = Pages(api.services, self._shared)
        self._gets = {"session": self._name_user, "manual": Manual().answer}
        self._gets["cost.csv"] = self._export_cost
        self._posts: dict[str, Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]] = {
            "session/code": self._logins.take_code,
            "session/enroll": self._logins.offer_factor,
            "form": self._describe_form,
            "submit": self._submit_form,
        }
        self._sign_on = None
        if (oidc := api.services.config.oidc).issuer:
            self._sign_on = sign_on = SignOn(api, oidc, self._logins, server.provider_logins)
            self._posts |= {"sign-on/begin": sign_on.begin, "sign-on/finish": sign_on.finish}
        self._is_stopping = False
        server.add_route(PATH, self._answer if settings.enabled else self._answer_only_logins)
        if settings.enabled:
            server.add_route("/", self._answer)
            server.peer_calls.serve(peers.READ_VIEW, self._read_for_peer)

    def stop(self) -> None:
        """Refuse new requests, stop background work, and close the pages, which then reconnect."""
        self._is_stopping = True
        self._pages.stop()
        self._logins.stop()
        if self._sign_on:
            self._sign_on.stop()
        self._shared.survey.stop()
        self._shared.cache.clear()

    async def _answer_only_logins(self, request: web.BaseRequest) -> web.StreamResponse:
        """Serve the two steps of a login, and respond to all else with 404."""
        if request.method == "POST" and request.path in {f"{PATH}/session", f"{PATH}/session/code"}:
            return await self._answer(request)
        return Refusal(404, "The console is turned off").response

    async def _answer(self, request: web.BaseRequest) -> web.StreamResponse:
        """Serve a console request, and turn expected errors into JSON error responses."""
        is_unknown = False
        try:
            if self._is_stopping:
                raise Refusal(503, "This server stops")  # noqa: TRY301
            return await self._route(request)
        except Failure as failure:
            refusal = Refusal.of(failure)
            is_unknown = failure.kind is FailureKind.UNKNOWN
        except StorageError:
            refusal = Refusal(503, failures.NO_DATABASE)
        except Refusal as error:
            refusal = error
        content = {"error": str(refusal), "is_unknown": is_unknown}
        response = json_response(content, refusal.status)
        if refusal.status == web.HTTPServiceUnavailable.status_code:
            response.force_close()  # The next connection may reach another server.
        return response

    async def _route(self, request: web.BaseRequest) -> web.StreamResponse:
        """Apply the cross-site checks, and dispatch a request by its method and path."""
        name = request.path.removeprefix(f"{PATH}/")
        if request.method not in {"GET", "HEAD"}:
            guards.check_change(request)
        match request.method, name:
            case "GET" | "HEAD", "/" | "/console":
                return web.Response(status=302, headers={"Location": f"{PATH}/"})
            case "GET", _ if name in self._gets:
                return await self._gets[name](request)
            case "POST", "session":
                return await self._logins.log_in(request)
            case "DELETE", "session":
                return await self._logins.log_out(request)
            case "GET", "sign-on":
                label = self._api.services.config.oidc.label
                return json_response({"label": label if self._sign_on else ""})
            case "POST", _ if name in self._posts:
                return await self._posts[name](request)
            case "GET", "live":
                guards.check_origin(request)
                return await self._pages.answer(request, await self._logins.viewer(request))
            case "GET", _ if name.startswith("tunnel/") and name.endswith("/vnc"):
                return await self._open_screen(request)
            case "GET" | "PUT", _ if name.startswith("upload/"):
                return await self._upload(request)
            case "GET" | "HEAD", _:
                return self._shared.assets.answer(request, name)
            case _:
                raise Refusal(405, "This path does not take that method")

    async def _name_user(self, request: web.BaseRequest) -> web.Response:
        """Respond with the name of the user who is logged in."""
        return json_response({"user": (await self._logins.viewer(request)).caller.uname})

    async def _export_cost(self, request: web.BaseRequest) -> web.Response:
        """Respond with the bills or totals of a month as a CSV file."""
        viewer = await self._logins.viewer(request)
        month, by = request.query.get("month", ""), request.query.get("by", "")
        name, text = await viewer.charged(cost.export(viewer, self._shared, month, by))
        headers = {**guards.HEADERS, "Cache-Control": "no-store"}
        headers["Content-Disposition"] = f'attachment; filename="{name}"'
        return web.Response(text=text, content_type="text/csv", headers=headers)

    async def _describe_form(self, request: web.BaseRequest) -> web.Response:
        """Respond with the posted form's fields and the result of its dry run."""
        viewer = await self._logins.viewer(request)
        filled = await guards.read_json(request, submits.Filled)
        return json_response(await self._forms.preview(viewer, filled, request.protocol))

    async def _submit_form(self, request: web.BaseRequest) -> web.Response:
        """Carry out the posted form, try to catch up with the leader, and respond with the
        result.
        """
        viewer = await self._logins.viewer(request)
        submit = await guards.read_json(request, submits.Submit)
        result = await self._forms.submit(viewer, submit, request.protocol)
        with suppress(StorageError):
            await catch_up(self._api)  # The page will next show the changed object.
        self._pages.budget.forgive(viewer.uid)
        return json_response(result)

    async def _read_for_peer(self, question: peers.Question, address: str) -> Json:
        """Compute a view for another server, with the rights of the ticket in the question.

        Raises:
            Failure: the view is unknown or forbidden, or the ticket is not accepted.
        """
        try:
            viewer = await self._logins.identify(question.session, address)
            if question.view not in _FOR_PEERS:
                raise Failure(Code.NO_EXISTS, "There is no such view")
            query = Query(question.view, question.id, image=question.image)
            view = _FOR_PEERS[question.view](viewer, self._shared, query)
            return await viewer.charged(view.read())
        except LoggedOut as refusal:
            raise Failure(Code.AUTHENTICATION, str(refusal)) from None
        except Refusal as refusal:
            raise failures.transient(str(refusal)) from None

    async def _open_screen(self, request: web.BaseRequest) -> web.StreamResponse:
        """Serve a VM's VNC WebSocket through the API's tunnel, which keeps checking the rights."""
        guards.check_origin(request)
        return await self._api.tunnels.answer(await self._as_api_request(request))

    async def _upload(self, request: web.BaseRequest) -> web.StreamResponse:
        """Serve an image upload through the API's upload path, as the logged-in user."""
        response = await self._api.uploads.answer(await self._as_api_request(request))
        response.headers.update({**guards.HEADERS, "Cache-Control": "no-store"})
        return response

    async def _as_api_request(self, request: web.BaseRequest) -> web.BaseRequest:
        """Authenticate a console request, and return a copy that the API's own handlers accept.

        The copy lacks the ``/console`` prefix and the Origin header, and has the user's ticket as
        its Basic credentials. Raises ``Refusal`` if the user is not logged in.
        """
        viewer = await self._logins.viewer(request)
        headers = request.headers.copy()
        headers["Authorization"] = f"Basic {b64encode(str(viewer.ticket).encode()).decode()}"
        headers.popall("Origin", None)
        url = request.rel_url.with_path(request.path.removeprefix(PATH)).with_query(request.query)
        return request.clone(rel_url=url, headers=headers)
