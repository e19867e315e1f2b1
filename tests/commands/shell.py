"""Executes the lines of a script, in a zone of one server that it starts."""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
import xmlrpc.client
from contextlib import ExitStack, suppress
from pathlib import Path

from lxml import etree

from lab.opennebula.database import Database
from lab.processes import BenchmarkError, free_ports, wait_until
from oned.cli.command import exit_code
from tests.commands import script

COMMON = {
    "*": ("--verbose", "--user", "--password", "--endpoint", "--zone"),
    "onedb": ("--verbose",),
    "oned": (),
}
"""By program: the options that are added to the first run of each command, except ``--zone``."""

_BUSY = {
    "vmpool.info": "VM[STATE=1 or STATE=10 or STATE=3 and LCM_STATE!=3]",
    "imagepool.info": "IMAGE[STATE=0 or STATE=4 or STATE>5 and STATE!=8]",
    "marketapppool.info": "MARKETPLACEAPP[STATE=0 or STATE=2]",
    "hostpool.info": "HOST[STATE=0]",
    "datastorepool.info": "DATASTORE[DS_MAD='dummy' and TOTAL_MB=0]",
}
_FILTERS = {"vm": (-2, -1, -1, -1), "image": (-2, -1, -1), "marketapp": (-2, -1, -1)}
_CRASH = re.compile("Traceback|failed unexpectedly|^Usage:|^## USAGE|No such option", re.MULTILINE)


class Shell(ExitStack):
    def __init__(self, home, monkeypatch, capsys):
        super().__init__()
        self._monkeypatch, self._capsys, self._seen = monkeypatch, capsys, set()
        monkeypatch.chdir(home)
        for name in [it for it in os.environ if it.startswith("ONE")]:
            monkeypatch.delenv(name)
        self._set(HOME=home, **{f"PORT{at}": it for at, it in enumerate(free_ports(8))})

    def __enter__(self):
        super().__enter__()
        self.callback(self._run, "oned zone down --dir zone")
        code, output = self._run("oned zone up --servers 1 --dir zone")
        assert code == 0, output
        endpoint = json.loads(Path("zone/zone.json").read_text())["servers"][0]["endpoint"]
        self._session = Path("zone/one_auth").read_text().strip()
        self._api = self.enter_context(xmlrpc.client.ServerProxy(endpoint))
        password, auth = self._session.partition(":")[2], Path("zone/one_auth").absolute()
        self._set(ONE_XMLRPC=endpoint, ONE_AUTH=auth, PASSWORD=password)
        Database().write_sqlite(Path("opennebula.db"))
        return self

    def execute(self, line):
        name, _, rest = (text := os.path.expandvars(line.text)).partition(" ")
        if line.verb == "file":
            Path(name).parent.mkdir(parents=True, exist_ok=True)
            Path(name).write_text(rest.replace("\\n", "\n") + "\n")
        elif line.verb == "set":
            self._set(**{name: rest})
        else:
            self._settle()
            self._check(line, self._with_common_options(text))

    def _check(self, line, text):
        outcome = []

        def holds():
            outcome[:] = (self._follow if line.verb in ("watch", "start") else self._run)(
                text, line
            )
            return bool(outcome[0]) == line.must_fail and re.search(line.expected, outcome[1])

        with suppress(BenchmarkError):
            wait_until(holds, text, 60 if line.verb == "until" else 0)
        code, output = outcome
        found = re.search(line.expected, output)
        assert (bool(code), bool(found)) == (line.must_fail, True), f"{text}\n{output}"
        assert not _CRASH.search(output), f"{text}\n{output}"
        self._set(**found.groupdict())
        if created := re.findall(r"ID: (\d+)$", output, re.MULTILINE):
            self._set(ID=created[-1])

    def _with_common_options(self, text):
        path, command = script.command_of(text)
        if path in self._seen:
            return text
        self._seen.add(path)
        known = set().union(*script.options(command))
        values = {"--user": "oneadmin", "--password": "$PASSWORD", "--endpoint": "$ONE_XMLRPC"}
        known.discard("--zone")  # It would override --endpoint. federation.txt has its run.
        added = [it for it in COMMON.get(path.split()[0], COMMON["*"]) if it in known]
        options = " ".join(f"{it}={values[it]}" if it in values else it for it in added)
        return text.replace(path, f"{path} {os.path.expandvars(options)}", 1)

    def _run(self, text, _line=None):
        """All but ``oned`` run in this process, which is much faster."""
        name, *words = shlex.split(text)
        source = words.pop() if words[-2:-1] == ["<"] and words.pop(-2) else os.devnull
        with Path(source).open() as stdin:
            if name == "oned":
                with _start([name, *words], stdin, subprocess.PIPE) as process:
                    output = process.communicate()[0]
                return process.returncode, output
            self._monkeypatch.setattr("sys.stdin", stdin)
            code = exit_code(script.all_programs()[name], name, words)
        return code, "".join(self._capsys.readouterr())

    def _follow(self, text, line):
        log = Path(f"output-{len(list(Path().glob('output-*')))}")
        with log.open("w") as file, ExitStack() as stack:
            process = stack.enter_context(_start(shlex.split(text), subprocess.DEVNULL, file))
            stack.callback(process.send_signal, signal.SIGTERM)
            wait_until(
                lambda: process.poll() is not None or re.search(line.expected, log.read_text()),
                text,
            )
            outcome = process.poll() or 0, log.read_text()
            if line.verb == "start":
                self.push(stack.pop_all())
        return outcome

    def _settle(self):
        """Wait for what the last command has begun."""

        def is_busy(method, path):
            filters = _FILTERS.get(method.partition("pool")[0], ())
            is_done, body, *_ = getattr(self._api.one, method)(self._session, *filters)
            return is_done and etree.fromstring(body).xpath(path)

        for method, path in _BUSY.items():
            wait_until(lambda it=(method, path): not is_busy(*it), f"{method} is idle")

    def _set(self, **variables):
        for name, value in variables.items():
            self._monkeypatch.setenv(name, str(value))


def _start(words, stdin, stdout):
    command = [Path(sys.executable).with_name(words[0]), *words[1:]]
    return subprocess.Popen(
        command, stdin=stdin, stdout=stdout, stderr=subprocess.STDOUT, text=True
    )
