"""ldap_auth.conf is read as OpenNebula reads it, and mistakes are named."""

import re
import subprocess
import sys

import pytest

from oned.base.errors import ConfigError
from oned.config import ldap

SERVER = "a:\n  :base: dc=example\n  :auth_method: :simple\n  :user: u\n  :password: hush\n"
TLS = ":encryption:\n    :method: :start_tls\n    :tls_options:\n      "
ORDER = ":order: [a]\n"


@pytest.fixture
def load(tmp_path):
    def read(text):
        (tmp_path / "ldap_auth.conf").write_text(text)
        return ldap.load(tmp_path / "ldap_auth.conf")

    return read


def test_a_pattern_selects_the_server_and_the_name(load):
    directories = load(SERVER + ':match_user_regex:\n  "^(.*)@orgA$": a\n')
    name, [[server]] = directories.select("joe@orga")
    assert (name, server.base, server.mapping_default) == ("joe", "dc=example", None)
    assert directories.select("joe") == ("joe", [])


@pytest.mark.parametrize(
    "line",
    [
        ":group_field: 'member:1.2.840.113556.1.4.1941'",
        ":user_field: 0.9.2342.19200300.100.1.1",
        ":user_field: cn;lang-de",
        ":attributes: [memberOf]",
        TLS + ":ssl_version: TLSv1_2",
    ],
)
def test_settings_of_real_directories_are_accepted(load, line):
    assert load(f"{SERVER}  {line}\n{ORDER}").order[0][0].base == "dc=example"


@pytest.mark.parametrize(
    ("rest", "cause"),
    [
        ("", "either :order or"),
        (":order: [b]", "'b' is not defined"),
        ("  :encrypton: :start_tls\n" + ORDER, "encrypton"),
        ("  :encryption: :ssl\n" + ORDER, "encryption"),
        ("  :mapping_generate: false\n" + ORDER, "mapping files"),
        ("  :group_field: 'member)(cn'\n" + ORDER, "group_field"),
        (f"  {TLS}:verify_mode: 0\n{ORDER}", "verify_mode"),
        ("  :port: 70000\n" + ORDER, "port"),
        ("  :password: 'hush", "invalid YAML"),
    ],
)
def test_errors_name_the_cause_but_no_password(load, rest, cause):
    with pytest.raises(ConfigError, match=cause) as caught:
        load(SERVER + rest)
    assert "hush" not in str(caught.value)


@pytest.mark.parametrize(
    ("options", "method"),
    [
        ("", None),
        (":host: '::1'", None),
        (":host: 127.0.0.2", None),
        (":port: 636", "simple_tls"),
        (":encryption: :start_tls", "start_tls"),
        (":host: localhost.example.com", "start_tls"),
        (":host: 192.0.2.1, :encryption: null", "start_tls"),
        (":host: ldap, :port: 636", "simple_tls"),
        (":host: ldap, :port: 3269, :encryption: {:tls_options: {:ca_file: a}}", "simple_tls"),
        (":host: ldap, :port: 636, :encryption: :start_tls", "start_tls"),
        (":host: ldap, :encryption: {:method: :simple_tls}", "simple_tls"),
        (":host: ldap, :encryption: true", "start_tls"),
        (":host: ldap, :encryption: false", None),
    ],
)
def test_what_is_left_unsaid_means_tls_beyond_loopback(load, options, method):
    quoted = re.sub(r"(?<![\w:']):\w+", r"'\g<0>'", options)  # YAML's flow style needs that.
    tls = load(f"a: {{base: dc=example, {quoted}}}\n{ORDER}").order[0][0].tls
    assert (tls and tls.method) == method


FIRST_LOAD_IN_THREADS = """
import pathlib, sys, threading, yaml
from oned.config import ldap
path = pathlib.Path(sys.argv[1])
other = threading.Thread(target=lambda: print(type(ldap.load(path)).__name__))

def interrupt(frame, _event, _argument):
    # Let the other thread load the file while this one prepares a struct inside Server.
    if frame.f_code.co_name == "get_class_annotations" and frame.f_locals["obj"] is ldap.Encryption:
        sys.setprofile(None)
        other.start()
        other.join(0.3)

sys.setprofile(interrupt)
ldap.load(path)
other.join()
"""


def test_a_new_process_loads_the_file_in_several_threads(tmp_path):
    path = tmp_path / "ldap_auth.conf"
    path.write_text("main:\n  :base: dc=example\n  :encryption: :simple_tls\n:order: [main]\n")
    command = [sys.executable, "-c", FIRST_LOAD_IN_THREADS, path]
    assert subprocess.check_output(command, timeout=60) == b"Directories\n"
