"""Logins and second factors through FireEdge's REST API, before and after the zone is protected.

Only FireEdge's server has to be built. The requests are those that its pages send.
"""

import base64
import itertools
import json
import os
import re
import subprocess
import time
from urllib.error import HTTPError
from urllib.request import HTTPCookieProcessor, ProxyHandler, Request, build_opener
from xml.sax.saxutils import escape

import pytest
import yaml

from lab import slapd
from lab.processes import wait_until
from oned.api.logins.ldap.client import ldap3
from oned.cli.server.local_zone import LocalZone
from tests.console.demo import Demo
from tests.fireedge.cloud import find, shown
from tests.fireedge.server import FireEdge
from tests.oned.console.authenticator_app import IN_SUNSTONE, SECRET, code

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

PASSPHRASE = "correct horse & bättery"
TOKEN = "for-sunstone"
"""Stands in for the password of a user who has a second factor."""
FACTOR = "TWO_FACTOR_AUTH_SECRET"
OK, NEEDS_CODE, REFUSED = 200, 202, 401
REPLACE, APPEND = 0, 1
NAMES = (f"user{number}" for number in itertools.count())


class Login:
    """An attempt to log in, with its HTTP ``status``, and the session that it opens."""

    def __init__(self, fireedge, name, password="a-secret", factor=""):
        self.name, self._url = name, fireedge.url.replace("/sunstone", "/api/")
        self._opener = build_opener(ProxyHandler({}), HTTPCookieProcessor())
        totp = factor and fresh_code(factor)
        self.status, _ = self.send("POST", "auth", user=name, token=password, tfatoken=totp)

    def send(self, verb, path, **fields):
        body, headers = json.dumps(fields).encode(), {"Content-Type": "application/json"}
        try:
            reply = self._opener.open(Request(self._url + path, body, headers, method=verb))
        except HTTPError as error:
            reply = error
        with reply:
            return reply.status, json.load(reply).get("data")

    def call(self, verb, path, **fields):
        status, answer = self.send(verb, path, **fields)
        assert status == OK, answer
        return answer

    def user(self, uid=-1):
        return self.call("GET", f"user/info/{uid}")["USER"]

    def save(self, uid, template, mode=APPEND):
        self.call("PUT", f"user/update/{uid}", template=as_xml({"ROOT": template}), replace=mode)

    def enrol(self, *, gets_token=True):
        """Create ``TOKEN``, scan the QR code, confirm it, and return its secret."""
        if gets_token:
            self.call("POST", "user/login", user=self.name, token=TOKEN, expire=3600)
        image = base64.b64decode(self.call("GET", "tfa")["img"].partition(",")[2])
        uri = subprocess.check_output(["zbarimg", "--quiet", "--nodbus", "png:-"], input=image)
        secret = re.search(r"secret=(\w+)", uri.decode())[1]
        self.call("POST", "tfa", token=fresh_code(secret))
        return secret


def as_xml(value):
    if isinstance(value, str):
        return escape(value)
    return "".join(f"<{name}>{as_xml(child)}</{name}>" for name, child in value.items())


def fresh_code(secret):
    """Return a code that lasts for five more seconds. FireEdge accepts only the current one."""
    wait_until(lambda: time.time() % 30 < 25, "a new code")
    return code(secret)


@pytest.fixture(scope="module")
def ldap_conf(build, tmp_path_factory):
    home = tmp_path_factory.mktemp("ldap")
    with slapd.running(home / "slapd") as directory:
        server = ldap3.Server("127.0.0.1", directory.port, get_info=ldap3.NONE)
        with ldap3.Connection(server, slapd.ADMIN, slapd.PASSWORD, raise_exceptions=True) as link:
            link.add(slapd.BASE, "domain")
            for name in ("ldap-plain", "ldap-protected"):
                person = {"sn": name, "userPassword": PASSPHRASE}
                link.add(f"cn={name},{slapd.BASE}", "person", person)
        main = {":host": "127.0.0.1", ":port": directory.port, ":base": slapd.BASE}
        path = home / "ldap_auth.conf"
        path.write_text(
            yaml.safe_dump({"main": main | {":mapping_default": 1}, ":order": ["main"]})
        )
        yield path


@pytest.fixture(scope="module")
def demo(ldap_conf, tmp_path_factory):
    """Run a zone for this file alone, with LDAP."""
    demo = Demo(tmp_path_factory.mktemp("demo"), dict(os.environ))
    LocalZone(demo.directory).prepare(3, base_port=None, election_timeout_ms=None)
    for path in demo.directory.glob("*/oned.conf"):
        text = path.read_text()
        path.write_text(f'{text}\nDEFAULT_AUTH=ldap\nLDAP_AUTH_CONF="{ldap_conf}"\n')
    try:
        demo.start()
        demo.run_vm("desktop", demo.add_tenant("early"), "GRAPHICS=[TYPE=VNC, PASSWD=sesame]")
        demo.call("user.login", "early", TOKEN, 3600, -1, session="early:a-secret")
        demo.call("user.update", find(demo, "user", "early"), IN_SUNSTONE, APPEND)
        yield demo
    finally:
        demo.stop()
    assert not any("Traceback" in log.read_text() for log in demo.directory.rglob("oned.log"))


@pytest.fixture(scope="module")
def fireedge(build, demo, tmp_path_factory):
    with FireEdge(build, tmp_path_factory.mktemp("fireedge"), demo) as running:
        yield running


@pytest.fixture(scope="module")
def admin(demo, fireedge):
    """Open a session before the zone is protected."""
    return Login(fireedge, *demo.session.split(":"))


@pytest.fixture
def uid(admin):
    return admin.call("POST", "user/allocate", username=next(NAMES), password="a-secret")


@pytest.fixture
def tenant(demo, fireedge, uid):
    return Login(fireedge, *shown(demo, "user", uid, "NAME"))


def test_earlier_credentials_work_in_a_newly_configured_fireedge(build, demo, tmp_path):
    with FireEdge(build, tmp_path, demo) as fireedge:
        assert Login(fireedge, "early", factor=SECRET).status == REFUSED
        assert Login(fireedge, "early", TOKEN).status == NEEDS_CODE
        assert Login(fireedge, "early", TOKEN, SECRET).status == OK


def test_the_owner_gets_a_consoles_password(demo, fireedge):
    path = f"vm/{find(demo, 'vm', 'desktop')}/guacamole/vnc?download=true"
    settings = Login(fireedge, "early", TOKEN, SECRET).call("GET", path)
    assert b"Password=sesame" in base64.b64decode(settings).splitlines()


def test_a_passphrase_replaces_the_password(fireedge, tenant, uid):
    tenant.call("PUT", f"user/passwd/{uid}", password=PASSPHRASE)
    assert Login(fireedge, tenant.name).status == REFUSED
    assert Login(fireedge, tenant.name, PASSPHRASE).user()["ID"] == str(uid)


def test_a_token_logs_in_until_it_is_deleted(fireedge, tenant):
    tenant.call("POST", "user/login", user=tenant.name, expire=36000)
    token = tenant.user()["LOGIN_TOKEN"]["TOKEN"]
    assert Login(fireedge, tenant.name, token).status == OK
    tenant.call("POST", "user/login", user=tenant.name, token=token, expire=0)
    assert Login(fireedge, tenant.name, token).status == REFUSED


def test_a_token_outlasts_fireedges_own(demo, tenant, uid):
    tenant.call("POST", "user/login", user=tenant.name, expire=-1)
    assert shown(demo, "user", uid, "LOGIN_TOKEN/EXPIRATION_TIME") == ["-1"]


@pytest.mark.parametrize("labels", ["", json.dumps('{"$web":{},"$db":{}}')], ids=["bare", "labels"])
def test_a_user_enrols_uses_and_removes_a_factor(fireedge, tenant, uid, labels):
    secret = tenant.enrol()
    if labels:
        tenant.save(uid, {"FIREEDGE": {"LABELS": labels}})
    assert Login(fireedge, tenant.name, TOKEN, SECRET).status == REFUSED
    Login(fireedge, tenant.name, TOKEN, secret).call("DELETE", "tfa")
    assert Login(fireedge, tenant.name).status == OK


@pytest.mark.parametrize("setting", [{"IMAGE_PROFILE": "data:;base64,AAAA"}, {"DEFAULT_VIEW": ""}])
def test_fireedge_reports_success_for_a_malformed_enrolment(fireedge, tenant, uid, setting):
    """FireEdge does not quote the value, and ignores the syntax error. The manual warns of it."""
    tenant.save(uid, {"FIREEDGE": setting})
    tenant.enrol()
    assert Login(fireedge, tenant.name).status == OK


def test_a_page_that_was_opened_before_the_enrolment_keeps_the_factor(fireedge, tenant, uid):
    tenant.enrol()
    for _ in range(2):  # The second time, nothing but the factor differs.
        tenant.save(uid, {"FIREEDGE": {"SCHEME": "dark"}})
        assert Login(fireedge, tenant.name, TOKEN).status == NEEDS_CODE


def test_an_administrator_keeps_or_resets_a_factor_unseen(demo, fireedge, admin, tenant, uid):
    secret = tenant.enrol()
    template = tenant.user()["TEMPLATE"]
    # The form for SSH keys also copies the vector's items to the top level.
    tenant.save(uid, template | template["FIREEDGE"] | {"SSH_PASSPHRASE": "words"}, REPLACE)
    template = admin.user(uid)["TEMPLATE"]
    assert secret not in str(template)
    admin.save(uid, template | {"NOTE": "a"})
    assert Login(fireedge, tenant.name, TOKEN).status == NEEDS_CODE
    assert Login(fireedge, tenant.name, TOKEN, secret).status == OK
    demo.call("user.resetfactor", uid)  # Sunstone has no button for this.
    assert FACTOR not in str(Login(fireedge, tenant.name).user())


def test_an_ldap_user_logs_in_and_enrols_but_gets_no_first_token(demo, fireedge):
    name = "ldap-protected"
    assert Login(fireedge, name).status == REFUSED
    login = Login(fireedge, name, PASSPHRASE)
    assert "use your LDAP password" in login.send("POST", "user/login", user=name, expire=60)[1]
    demo.call("user.login", name, TOKEN, 3600, -1, session=f"{name}:{PASSPHRASE}")
    secret = login.enrol(gets_token=False)
    assert Login(fireedge, name, PASSPHRASE, secret).status == REFUSED
    assert Login(fireedge, name, TOKEN).status == NEEDS_CODE
    assert Login(fireedge, name, TOKEN, secret).status == OK
