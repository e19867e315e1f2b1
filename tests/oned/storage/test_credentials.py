"""A protected zone stores no credential in clear text, and reads what an unprotected one does."""

import json
import re
from base64 import b64decode, b64encode, encodebytes

import msgspec
import pytest
from lxml import etree

from oned import fsck
from oned.base.errors import KeyMissing
from oned.fsck.content import Content
from oned.model import standby
from oned.model.accounts import protection, second_factors, stored_secrets
from oned.model.accounts.users import Factor, LoginToken, User
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import at_rest, attributes
from oned.model.tables.entry import Change, Statement
from oned.model.tables.table import DECLARED
from oned.resources.federation import departures, rebuilds
from oned.resources.reactions import results
from oned.resources.vms.contextualization import gate_tokens
from oned.resources.vms.domain import graphics
from oned.resources.vms.model import Vm
from oned.storage.credentials import Credentials
from oned.storage.inspection import Frozen
from oned.storage.tables import REPLICATED
from tests.oned.resources.support.backup_zone import Backups, text
from tests.oned.resources.support.decisions import ALICE

SECRET = "hunter2"
CONSOLE = f'GRAPHICS=[TYPE=vnc, PASSWD="{SECRET}"]'
OTHER_KEY = AttributeCipher("o" * 32)

WITHOUT_CREDENTIALS = """
    group_pool zone_pool host_pool cluster_pool network_pool image_pool datastore_pool vdc_pool
    secgroup_pool marketplace_pool vmgroup_pool vn_template_pool hook_pool backupjob_pool
    group_quotas user_quotas group_vlans quota_usage user_logouts user_receipts vm_log vm_uuids
    vm_accounting vm_backups backup_failures scheduled_actions backupjob_schedules guest_commands
    placements vmgroup_members object_references firewall_errors firewall_generations firewall_ports
    host_addresses host_bookings host_boots host_fences host_inventories host_leftovers
    backups_deferred backupjobs_for_all call_receipts
    price_changes priced_templates usage_spans
    gateway_forwards gateway_placements gateway_retired_addresses
    network_first_links object_tasks image_variables image_tpms
    network_sweeps network_updates showback_imported showback_months volume_group_locks
    federation_app_jobs federation_app_progress federation_invitations federation_lost_writes
    federation_members federation_denials audit_records audit_senders data_migrations pool_control
    db_versioning host_findings host_keys host_maintenances maintenance_vms
"""


class Protected(Backups):
    """A zone whose reads and writes pass through ``Credentials``, as those of a store do."""

    def __init__(self):
        self.credentials = Credentials()
        self.log = []
        super().__init__()
        self.stored = Frozen(self._connection)
        self.start_with(self.cipher)
        self.write(attributes.put(*protection.ON) + attributes.put(*sealing.key_mark(self.cipher)))

    def start_with(self, key):
        self.cipher = key
        self.credentials = Credentials()
        self.credentials.key_file = self.observed.key_file = lambda: key
        self.observed.lacks_key = self.credentials.lacks_key
        self.credentials.follow(self.stored)

    def lose_key(self):
        self.start_with(OTHER_KEY)
        self.admin("zone.adoptkey", 0, "", True)

    def write(self, statements):
        stored = self.credentials.encrypted(Change(tuple(statements)), self).statements
        self.log += stored
        super().write(stored)
        self.credentials.follow(Frozen(self._connection))

    def rows(self, sql, parameters=()):
        return self.credentials.decrypted(super().rows(sql, parameters))

    def give_credentials(self):
        with self.draft() as draft:
            user = draft.edit(User, ALICE.uid)
            user.tokens = [LoginToken(f"{SECRET}<&", -1, -1)]
            user.factor = Factor("A" * 32, (SECRET,))
            user.template.set("TOKEN_PASSWORD", SECRET * 5)
        return User.load(self, ALICE.uid)

    def domain_password(self, row):
        domain = self.decide(results.readable, "vm-0", row)["work"]["xml"]
        return etree.fromstring(domain).find("devices/graphics").get("passwd")


@pytest.fixture
def zone():
    return Protected()


def reveals(stored):
    runs = re.findall("(?:[A-Za-z0-9+/]{4}){4,}", str(stored).replace("\\n", ""))
    return SECRET in str(stored) or any(SECRET.encode() in b64decode(run) for run in runs)


def user_xml(inner="", password="", driver="core"):
    return f"<USER><PASSWORD>{password}</PASSWORD><AUTH_DRIVER>{driver}</AUTH_DRIVER>{inner}</USER>"


def document(content):
    body = json.dumps(content)
    return f"<DOCUMENT><TEMPLATE><BODY><![CDATA[{body}]]></BODY></TEMPLATE></DOCUMENT>"


def app(template):
    inner = f"<VMTEMPLATE64><![CDATA[{encodebytes(template.encode()).decode()}]]></VMTEMPLATE64>"
    return f"<MARKETPLACEAPP><TEMPLATE>{inner}</TEMPLATE></MARKETPLACEAPP>"


def test_each_table_with_texts_is_declared_to_hold_credentials_or_none():
    with_texts = {
        name
        for name in REPLICATED
        if name not in DECLARED or "str" in str([*DECLARED[name].row.__annotations__.values()])
    }
    assert with_texts - set(WITHOUT_CREDENTIALS.split()) == set(at_rest.TABLES)


def test_no_statement_in_the_life_of_a_vm_has_its_password(zone):
    long = f'GRAPHICS=[TYPE=vnc, PASSWD="{SECRET}<\\"é and more"] CONTEXT=[ALL="$TEMPLATE"]'
    zone.admin("template.allocate", text(f"NAME=a CPU=1 MEMORY=1 {long}"))
    zone.admin("template.clone", 0, "b", False)
    zone.admin("vrouter.allocate", text(f"NAME=a {long}"))
    zone.boot(long)
    assert zone.shown("TEMPLATE/GRAPHICS/PASSWD", "vm", 0) == [f'{SECRET}<"é and more']
    zone.back_up()
    for action in ["poweroff", "resume", "suspend", "resume", "undeploy", "terminate"]:
        zone.admin("vm.action", action, 0)
        zone.finish()
        assert not fsck.check(zone.stored)
    assert {work["action"] for work in zone.works if reveals(work)} == {"boot"}
    assert not [statement for statement in zone.log if reveals(statement)]


@pytest.mark.parametrize("name", ["PASSWORD_BASE64", "CRYPTED_PASSWORD"])
def test_no_statement_has_a_guests_password(zone, name):
    guest = f'CONTEXT=[{name}="{SECRET}", ALL="$TEMPLATE"]'
    zone.admin("template.allocate", text(f"NAME=a CPU=1 MEMORY=1 {guest}"))
    zone.boot(guest)
    zone.back_up()
    assert zone.shown(f"TEMPLATE/CONTEXT/{name}", "vm", 0) == [SECRET]
    assert any(work.get("context", {}).get(name) == SECRET for work in zone.works)
    assert not [statement for statement in zone.log if reveals(statement)]


def test_no_stored_object_has_the_answer_to_a_password_input(zone):
    inputs = f'USER_INPUTS=[DB="M|password|Database||{SECRET}", SIZE="O|text|Size||big"]'
    guest = f'{inputs} CONTEXT=[DB="$DB", URL="db://root:$DB@host", ALL="$TEMPLATE", SIZE="big"]'
    zone.admin("template.allocate", text(f"NAME=a CPU=1 MEMORY=1 {guest}"))
    zone.boot(f'{guest} DB="{SECRET}"')
    assert zone.shown("TEMPLATE/CONTEXT/URL", "vm", 0) == [f"db://root:{SECRET}@host"]
    assert not fsck.check(zone.stored)
    stored = [zone.stored.rows(f"SELECT * FROM {table}") for table in REPLICATED]
    assert not reveals(stored)
    assert "M|password|Database||oned-sealed:" in str(stored)
    assert "O|text|Size||big" in str(stored)


KEYED = user_xml(password=f'{SECRET}"\\', driver="server_cipher")
IN_TEMPLATE = (
    "<TOKEN_PASSWORD>{}</TOKEN_PASSWORD>",
    "<SSH_PRIVATE_KEY>{}</SSH_PRIVATE_KEY>",
    "<FIREEDGE><SSH_PASSPHRASE>{}</SSH_PASSPHRASE></FIREEDGE>",
    "<SUNSTONE><TWO_FACTOR_AUTH_SECRET>{}</TWO_FACTOR_AUTH_SECRET></SUNSTONE>",
    "<FIREEDGE><TMP_TWO_FACTOR_AUTH_SECRET>{}</TMP_TWO_FACTOR_AUTH_SECRET></FIREEDGE>",
)
CARRIERS = [
    *(
        ("user_pool", "", user_xml(f"<TEMPLATE>{form.format(f'<![CDATA[{SECRET}<]]>')}</TEMPLATE>"))
        for form in IN_TEMPLATE
    ),
    ("user_pool", "", KEYED),
    ("system_attributes", "ONED_SERVICE_PASSWORD", SECRET),
    ("system_attributes", rebuilds.ADMIN, f"0123 {KEYED}"),
    ("system_attributes", standby.NAME, json.dumps({"admin": KEYED})),
    ("federation_log", "", json.dumps({"rows": [[KEYED], [app(CONSOLE)]], "event": CONSOLE})),
    ("hook_queue", "", json.dumps({"arguments": b64encode(CONSOLE.encode()).decode()})),
    ("hook_log", "", json.dumps({"stdout": f"{SECRET}\n\udc80"})),
    ("marketplaceapp_pool", "", app(f"CPU=1\n{CONSOLE}")),
    ("document_pool", "", document({"GRAPHICS": {"PASSWD": f'a"{SECRET}'}})),
    ("document_pool", "", document({"contents": f'GRAPHICS=[\npasswd = "a\\"{SECRET}"]'})),
    ("document_pool", "", document({"contents": f"GRAPHICS=[PASSWD={SECRET}]"})),
]


@pytest.mark.parametrize(("table", "name", "body"), CARRIERS, ids=range(len(CARRIERS)))
def test_a_credential_is_encrypted_once_and_read_back_exactly(zone, table, name, body):
    change = Change((Statement(f"UPDATE {table} SET body = ? WHERE name = ?", (body, name)),))
    ((_, stored),) = statements = zone.credentials.encrypted(change, zone).statements
    assert reveals(body)
    assert not reveals(stored)
    assert zone.credentials.decrypted([stored]) == [(body, name)]
    {"<": etree.fromstring, "{": json.loads}.get(body[0], str)(stored[0])
    for key in (zone.cipher, None):
        zone.start_with(key)
        replayed = Change(statements, is_replayed=True)
        assert zone.credentials.encrypted(replayed, zone).statements == statements


def test_plain_hashes_are_credentials():
    digest = "ab" * 32
    tokens = (departures.Token(2, "alice", digest, -1),)
    left = departures.Departure(federation="", branch=None, sequence=1, tokens=tokens)
    row = departures.NAME, msgspec.json.encode(left).decode()
    assert stored_secrets.has_secrets("system_attributes", row)
    assert stored_secrets.has_secrets("user_codes", (2, digest, 0, 0, 0))
    for driver in ("core", "ldap"):
        body = user_xml(password=digest, driver=driver)
        assert digest not in stored_secrets.hidden("user_pool", ("body",), (body,), str.upper)[0]


@pytest.mark.parametrize(
    ("table", "body"),
    [
        ("user_pool", user_xml(password="uid=alice,dc=example", driver="ldap")),
        ("user_pool", user_xml(password="issuer#subject", driver="oidc")),
        ("marketplaceapp_pool", app('GRAPHICS=[RANDOM_PASSWD="YES"]')),
        ("document_pool", document({"script": "alice ALL=NOPASSWD:ALL", "PASSWD": None})),
        ("vm_pool", "<VM><A><![CDATA[<GRAPHICS><PASSWD>a</PASSWD>]]></A></VM>"),
    ],
)
def test_other_values_do_not_depend_on_the_key(table, body):
    assert stored_secrets.hidden(table, ("body",), (body,), lambda _: "") == (body,)


def test_stolen_and_invented_markers_stay_text(zone):
    zone.give_credentials()
    stolen = User.load(zone.stored, ALICE.uid).tokens[0].token
    assert at_rest.is_sealed(stolen)
    for pasted in (stolen, f"{{{stolen}{stolen[:20]}", f"oned-sealed:{'A' * 30}.", "oned-sealed!"):
        template = f'NAME="{pasted}" A="{pasted}" GRAPHICS=[PASSWD="{pasted}"]'
        oid = zone.admin("document.allocate", text(template), 1)
        zone.admin("document.update", oid, text("B=1"), 1)
        zone.admin("group.update", 1, text(f'A="{pasted}"'), 1)
        assert zone.shown("NAME | .//A | .//PASSWD", "document", oid) == [pasted] * 3
        assert zone.shown("TEMPLATE/A", "group", 1) == [pasted]


@pytest.mark.parametrize("wrong_key", [None, OTHER_KEY])
def test_a_server_without_the_key_fails_closed_and_recovers(zone, wrong_key):
    key = zone.cipher
    before = zone.give_credentials()
    zone.admin("vm.deploy", zone.vm(CONSOLE).oid, 0, False, -1, "")
    zone.answer()
    zone.start_with(wrong_key)
    user = User.load(zone, ALICE.uid)
    assert second_factors.has_one(user)
    assert second_factors.generator(second_factors.secret_of(user)) is None
    assert gate_tokens._cipher(user) is None
    waiting = zone.order()
    with pytest.raises(Failure, match="lacks the zone's file one_key"):
        zone.domain_password(waiting)
    pasted = text(f'A="{user.factor.secret}"')
    for update in (text(f"TOKEN_PASSWORD={SECRET}"), pasted):
        with pytest.raises(KeyMissing, match="one_key"):
            zone.admin("user.update", ALICE.uid, update, 1)
    zone.admin("group.update", 1, pasted, 1)
    zone.admin("user.update", ALICE.uid, text("A=1"), 1)
    assert not zone.credentials.offer(OTHER_KEY)

    assert zone.credentials.offer(key)
    zone.cipher = key
    after = User.load(zone, ALICE.uid)
    assert (after.tokens, after.factor) == (before.tokens, before.factor)
    assert zone.shown("TEMPLATE/A", "group", 1) == [user.factor.secret]
    assert zone.domain_password(waiting) == SECRET
    assert not reveals(zone.log)


def test_a_replaced_key_still_decrypts(zone):
    before = zone.give_credentials()
    old_key = zone.cipher.keys[0].decode()
    zone.start_with(OTHER_KEY)
    zone.admin("zone.adoptkey", 0, old_key, False)
    assert User.load(zone, ALICE.uid).body() == before.body()


def test_after_a_lost_key_a_console_is_locked_until_it_gets_a_new_password(zone):
    def boot_password():
        password = zone.domain_password(zone.order())
        zone.finish()
        zone.admin("vm.action", "poweroff", 0)
        zone.finish()
        return password

    zone.admin("vm.deploy", zone.vm(CONSOLE).oid, 0, False, -1, "")
    zone.answer()
    zone.lose_key()
    locked = zone.decide(graphics.unknown_password)
    assert boot_password() == locked
    for update, length in (("KEYMAP=de", 8), ("PASSWD=new", 3)):
        zone.admin("vm.updateconf", 0, text(f"GRAPHICS=[TYPE=vnc, {update}]"), 1)
        zone.admin("vm.action", "resume", 0)
        password = Vm.load(zone, 0).spec.vector("GRAPHICS")["PASSWD"]
        assert boot_password() == password != at_rest.PREFIX[:8]
        assert len(password) == length


def test_fsck_repairs_without_the_key(zone):
    zone.boot(CONSOLE)
    zone.stored.rows("DELETE FROM placements")
    content = Content(zone.stored)
    repairs = [content.repair(finding) for finding in fsck.findings(content) if finding.fixes]
    outcome = zone.admin("zone.repair", "", msgspec.json.encode(repairs).decode())
    assert set(json.loads(outcome)["applied"]) == {True}
    assert Vm.load(zone, 0).spec.vector("GRAPHICS")["PASSWD"] == SECRET


@pytest.mark.parametrize("end", ["", "\\", "\\\n"])
def test_an_unclosed_json_string_is_read_once(end):
    rest = ',"a":"' + '\\"' * 300_000 + end  # A quadratic search would take hours.
    row = ('{"stdout":"secret"' + rest,)
    hidden = stored_secrets.hidden("hook_log", ("body",), row, str.upper)
    assert hidden == ('{"stdout":"SECRET"' + rest,)
