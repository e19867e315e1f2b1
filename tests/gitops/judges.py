"""The judges of GitOps tools: the Go library kstatus, and Argo CD's health script in Lua 5.1."""

import json
import shutil
import subprocess
from typing import Any

import yaml

from lab.goprograms import KSTATUS, ROOT, NotBuilt

SCRIPTS = yaml.safe_load((ROOT / "examples" / "gitops" / "argocd-cm.yaml").read_text())["data"]
PREFIX = "resource.customizations.health.onezone.dev_"

_SANDBOX = """
getmetatable("").__index = nil
local function judge(script, obj)
  local sandbox = {obj = obj, ipairs = ipairs, pairs = pairs, table = table, type = type}
  local health = setfenv(assert(loadstring(script)), sandbox)()
  assert(type(health.message) == "string")
  print(health.status)
end
"""
"""Argo CD opens the base and table libraries, but not string: not even as methods of strings."""


def kstatus(*objects: dict[str, Any]) -> list[str]:
    """Return Current, InProgress, Failed or Terminating for each object."""
    lines = _run([KSTATUS.binary()], "\n".join(map(json.dumps, objects)))
    return [json.loads(line)[0] for line in lines]


def argo_cd(*objects: dict[str, Any]) -> list[str]:
    """Return Healthy, Progressing, Suspended or Degraded for each object."""
    if (lua := shutil.which("lua5.1")) is None:
        raise NotBuilt("Lua 5.1 is not installed: make prepare")
    calls = (f"judge({_lua(SCRIPTS[PREFIX + it['kind']])}, {_lua(it)})" for it in objects)
    return _run([lua, "-"], "\n".join([_SANDBOX, *calls]))


def _lua(value: Any) -> str:
    """Write JSON data as a Lua literal."""
    match value:
        case dict():
            return "{" + ",".join(f"[{_lua(k)}]={_lua(v)}" for k, v in value.items()) + "}"
        case list():
            return "{" + ",".join(map(_lua, value)) + "}"
        case str():
            return '"' + "".join(f"\\{byte:03}" for byte in value.encode()) + '"'
        case _:
            return "nil" if value is None else json.dumps(value)


def _run(command: list[Any], text: str) -> list[str]:
    done = subprocess.run(command, input=text, text=True, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()
