"""Publishing a VM template leaves out its secrets, and nothing else."""

from types import SimpleNamespace

import pytest
from lxml import etree

from oned.cli.programs.onemarketapp.redacting import without_secrets
from oned.template import Template

CONFIG = "<C><VM_ENCRYPTED_ATTR>context/licence</VM_ENCRYPTED_ATTR></C>"


def published(text):
    session = SimpleNamespace(document=lambda _method: etree.fromstring(CONFIG))
    body = etree.fromstring(f"<VMTEMPLATE>{Template.parse(text).to_xml()}</VMTEMPLATE>")
    return dict(without_secrets(session, body))


@pytest.mark.parametrize(
    "name",
    [
        *("PASSWORD", "PASSWORD_BASE64", "CRYPTED_PASSWORD", "CRYPTED_PASSWORD_BASE64", "LICENCE"),
        *("ONEAPP_DB_PASS", "ONEAPP_K8S_TOKEN", "SSH_PRIVATE_KEY", "AWS_SECRET_ACCESS_KEY"),
    ],
)
def test_a_secret_is_left_out_and_named(name, capsys):
    assert published(f'CONTEXT=[{name}="$ecret", A=b]') == {"CONTEXT": {"A": "b"}}
    assert f"Left out CONTEXT/{name}:" in capsys.readouterr().err


def test_switches_variables_and_questions_stay():
    context = 'CONTEXT=[TOKEN=YES, DB_PASSWORD="$DB", SSH_PUBLIC_KEY=k, PASSTHROUGH=1]'
    assert published(f'{context} USER_INPUTS=[DB="M|password|Database||hunter2"] DB=hunter3') == {
        "CONTEXT": {
            "TOKEN": "YES",
            "DB_PASSWORD": "$DB",
            "SSH_PUBLIC_KEY": "k",
            "PASSTHROUGH": "1",
        },
        "USER_INPUTS": {"DB": "M|password|Database"},
    }


def test_a_console_is_not_left_open():
    assert published("GRAPHICS=[TYPE=VNC, PASSWD=x]") == {
        "GRAPHICS": {"TYPE": "VNC", "RANDOM_PASSWD": "YES"}
    }
