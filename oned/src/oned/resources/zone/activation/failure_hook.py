"""Recognizes ``host_error.rb``, OpenNebula's hook for failed hosts, and checks what replaces it.

That script powers a failed host off (fences it), and then moves, recreates or deletes its VMs. It
cannot work here, because the zone releases a VM only from a host that it knows to be fenced.
HA_POLICY and each host's fence device do that work instead.
"""

import re
from collections.abc import Collection, Iterator
from getopt import GetoptError, gnu_getopt
from posixpath import basename
from typing import NamedTuple

from oned.config.kinds import HA_POLICY
from oned.model.calls.call import Call
from oned.model.pools import search
from oned.model.tables import rows
from oned.model.tables.orders import DUMMY
from oned.resources.clusters import Cluster
from oned.resources.hooks.model import Hook
from oned.resources.hosts.model import Host
from oned.resources.vms.ha import policy
from oned.resources.zone.activation.old_settings import Concern

_SCRIPT = "host_error.rb"
_WORD = re.compile(r"""[^\s"';&|()]+""")
_LONG_OPTIONS = {
    "-m": "migrate",
    "-r": "recreate",
    "-d": "delete",
    "-f": "force",
    "-p": "pause=",
    "-u": "no-fencing",
}
_MODES = ("migrate", "recreate", "delete")


class Options(NamedTuple):
    """The script's options. ``mode`` is "migrate", "recreate", "delete", or "" if it is unknown.

    ``pause`` is the number of monitoring cycles that it waits for the host to return.
    """

    mode: str = ""
    force: bool = False
    fences: bool = True
    pause: str = "2"

    @property
    def ha_policy(self) -> str:
        """The closest HA_POLICY. Only the mode "recreate" gives the one that replaces disks."""
        return {"recreate": policy.RECREATE, "delete": policy.NONE}.get(self.mode, policy.RESTART)


def recognize(hook: Hook) -> Options | None:
    """Return the options with which a hook runs ``host_error.rb``, or None if it does not.

    The script may have any directory and interpreter. Another Ruby script counts as a renamed copy
    if it runs for failed hosts, and gets a mode and no options but those of the original.
    """
    words = _WORD.findall(f"{hook.template.get('COMMAND')} {hook.template.get('ARGUMENTS')}")
    for index, word in enumerate(words):
        if word.endswith(".rb"):
            options = _parse_options(words[index + 1 :])
            if basename(word) == _SCRIPT:
                return options or Options()
            if options and options.mode and is_for_failed_hosts(hook):
                return options
    return None


def is_for_failed_hosts(hook: Hook) -> bool:
    """Return True if the hook's template names the state ERROR of hosts."""
    return [hook.template.get(name).upper() for name in ("RESOURCE", "STATE")] == ["HOST", "ERROR"]


def _parse_options(words: list[str]) -> Options | None:
    """Parse the script's arguments, or return None if they cannot be the original script's.

    As in Ruby's GetoptLong, options may be combined or abbreviated, and the last mode wins.
    """
    try:
        pairs, operands = gnu_getopt(words, "mrdfp:u", list(_LONG_OPTIONS.values()))
    except GetoptError:
        return None
    if not all(operand.startswith("$") for operand in operands):
        return None
    named = [(_LONG_OPTIONS.get(flag, flag).strip("-="), value) for flag, value in pairs]
    values = dict(named)
    return Options(
        mode=next((name for name, _ in reversed(named) if name in _MODES), ""),
        force="force" in values,
        fences="no-fencing" not in values,
        pause=values.get("pause", Options().pause),
    )


def describe(options: Options) -> Iterator[Concern]:
    """Yield what replaces the hook, and then each effect of its options that will differ."""
    yield Concern(
        "This hook for failed hosts is turned off: HA_POLICY and fencing replace it",
        f"Before the activation, set HA_POLICY={options.ha_policy} in each cluster. Restarts need a"
        " FENCE_AGENT in each host, as fence_host.sh is not used. With NONE, VMs wait for their"
        " host. Afterwards, delete the hook.",
    )
    if options.mode == "delete":
        action = "Terminate them yourself, once their host is fenced."
        yield Concern("It deleted the VMs of a failed host, which no HA_POLICY does", action)
    if options.mode == "recreate":
        problem = "It recreated VMs on shared storage too, which now restart with their disks"
        yield Concern(problem, "Check that they do not need fresh disks.")
    if options.mode == "migrate" or (options.mode == "recreate" and options.force):
        problem = "It also acted on powered-off and suspended VMs, which now stay on their host"
        yield Concern(problem, "Move them with 'onehost flush', once the host is fenced.")
    if not options.fences:
        action = "Without a fence device, power a failed host off, and run 'onehost fenced'."
        yield Concern("It did not fence hosts, but no VM restarts here without fencing", action)
    if options.pause != "0":
        problem = f"It waited {options.pause:.10} monitoring cycles for a host to return"
        yield Concern(problem, "To wait as long before fencing, raise HA_FENCE_DELAY (seconds).")


def check(
    call: Call, hosts: Collection[Host], skipped: Collection[str]
) -> Iterator[tuple[str, Concern]]:
    """Yield a subject and a concern for each cluster or host that lacks the hook's replacement.

    Yields nothing if the zone has no such hook. A concern prevents the activation, unless it
    affects only hosts without running guests: dummy hosts, and the ``skipped`` ones, which are off.
    """
    hook = next(search.matching(call.reader, Hook, ".rb", recognize, form=rows.loose), None)
    if hook is None or (options := recognize(hook)) is None:
        return
    running = {host.oid for host in hosts if host.vm_mad != DUMMY and host.name not in skipped}
    for oid in sorted({host.cluster_id for host in hosts}):
        members = [host for host in hosts if host.cluster_id == oid]
        if policy.of_cluster(call, oid) == policy.NONE:
            # NONE in oned.conf is no decision, because the packaged file has it.
            if not HA_POLICY.read(call.view(Cluster, oid).template.get("HA_POLICY"), ""):
                problem = f"It has no HA_POLICY to replace hook {hook.oid} when a host fails"
                action = (
                    "Choose one, or NONE to do without restarts:"
                    f" echo HA_POLICY={options.ha_policy} | onecluster update {oid} --append"
                )
                is_loss = any(host.oid in running for host in members)
                yield f"Cluster {oid}", Concern(problem, action, is_loss)
        elif not policy.allows_blocklist(call, oid):
            for host in members:
                if not host.template.get("FENCE_AGENT"):
                    problem = "It has no fence device, so HA_POLICY cannot restart its VMs"
                    action = (
                        f"Set FENCE_AGENT and FENCE_IP with 'onehost update {host.oid}'. To fence"
                        f" hosts by hand instead, run 'onehook delete {hook.oid}'."
                    )
                    yield f"Host {host.oid}", Concern(problem, action, host.oid in running)
