"""A browser's requests to the console, without a browser."""

import itertools
import time

from oned.model.tables import levels


class Browser:
    """Sends what the console's script sends, with a cookie of its own."""

    def __init__(self, http, port):
        self.http, self.origin, self.ticket = http, f"http://127.0.0.1:{port}", ""

    def headers(self, **changed):
        usual = {"Origin": self.origin, "X-OneZone-Console": "1"}
        given = usual | {"Cookie": f"onezone_session={self.ticket}"} | changed
        return {name: value for name, value in given.items() if value is not None}

    async def send(self, method, path, body=None, **headers):
        url, headers = f"{self.origin}/console/{path}", self.headers(**headers)
        async with self.http.request(method, url, json=body, headers=headers) as response:
            await response.read()
            return response

    async def log_in(self, user="oneadmin", password="opennebula", **headers):
        body = {"user": user, "password": password}
        response = await self.send("POST", "session", body, **headers)
        self.ticket = response.cookies["onezone_session"].value if response.ok else ""
        return response

    async def is_in(self):
        return (await self.send("GET", "session")).status == 200

    def connect(self, **headers):
        return self.http.ws_connect(f"{self.origin}/console/live", headers=self.headers(**headers))

    async def view(self, **query):
        async with self.connect() as socket:
            await socket.send_json({"it": query})
            while "key" not in (message := await socket.receive_json()):
                pass
            return message


_serial = itertools.count()


def new_key():
    return f"{int(time.time())}-{next(_serial):016x}"


async def describe(browser, form, oid=-1, item=-1, **values):
    body = {"form": form, "id": oid, "item": item, "values": values}
    return await (await browser.send("POST", "form", body)).json()


async def submit(browser, form, oid=-1, item=-1, sent=None, **values):
    body = {"form": form, "id": oid, "item": item, "values": values}
    body |= {"key": new_key(), "level": levels.LATEST} | (sent or {})
    return await (await browser.send("POST", "submit", body)).json()
