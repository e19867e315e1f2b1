"""Programs do little before they run. The work is counted, not timed."""

import os
import ssl
import subprocess
import sys

import click
import pytest

from lab.processes import free_ports
from oned.cli.command import summary
from oned.cli.programs.onevm import PROGRAM
from oned.cli.server.onedb import onedb
from oned.cli.toolkit.builder import build


def python(code, **variables):
    command = [sys.executable, "-c", code]
    return subprocess.check_output(command, text=True, env=os.environ | variables).splitlines()


def test_the_help_of_onedb_imports_none_of_its_commands():
    *text, modules = python("""
import sys
from oned.cli.server.onedb import onedb
onedb.main(["--help"], standalone_mode=False)
print(*sys.modules)
""")
    assert "* fsck" in text
    assert not {"oned.storage", "oned.server", "oned.resources"} & set(modules.split())
    assert len(modules.split()) < 260


@pytest.mark.parametrize(
    ("word", "unneeded"),
    [("--help", "lxml ssl"), ("list", "msgspec decimal shutil tenacity oned.template")],
)
def test_onevm_imports_only_what_it_uses(word, unneeded, tmp_path):
    (tmp_path / "one_auth").write_text("oneadmin:password")
    (port,) = free_ports(1)
    *_, modules = python(
        f"""
import contextlib, sys
from oned.cli import programs
sys.argv = ["onevm", "{word}"]
with contextlib.suppress(SystemExit):
    programs.main()
print(sys.get_lazy_imports(), *sys.modules)
""",
        ONE_AUTH=str(tmp_path / "one_auth"),
        ONE_XMLRPC=f"http://127.0.0.1:{port}/RPC2",
    )
    mode, *imported = modules.split()
    assert mode == "normal"
    assert "oned.cli.programs.onevm.commands" in imported
    assert not set(unneeded.split()) & set(imported)


def test_the_index_of_onedb_matches_its_commands():
    assert onedb.summaries == {name: summary(command) for name, command in onedb.commands.items()}


def test_a_declared_command_is_created_only_when_it_is_used():
    onevm = build(PROGRAM)
    context = click.Context(onevm)
    assert {"reboot", "terminate"} <= set(onevm.list_commands(context))
    assert onevm.get_command(context, "reboot").name == "reboot"
    assert onevm.get_command(context, "unknown") is None
    assert set(onevm.commands.created) == {"list", "top", "show", "reboot"}


def test_the_server_is_imported_without_collections_or_the_bundle_of_cas():
    bundle = ssl.get_default_verify_paths().cafile or "/missing"
    code = """
import gc, os, ssl, sys
from oned.cli import startup
collections, contexts, create = [], [], ssl.create_default_context
ssl.create_default_context = lambda: contexts.append(create()) or contexts[-1]
gc.collect()
gc.callbacks.append(lambda *_: collections.append(1))
startup.import_server()
print(len(collections), gc.isenabled())
print(sum(context.cert_store_stats()["x509"] for context in contexts), os.environ["SSL_CERT_FILE"])
unneeded = "sqlalchemy asyncssh ldap3 pymysql obstore joserfc yaml oned.agent.actions".split()
print(*sys.modules.keys() & unneeded)
"""
    assert python(code, SSL_CERT_FILE=bundle) == ["0 True", f"0 {bundle}", ""]
