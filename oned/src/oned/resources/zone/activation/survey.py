"""Checks that OpenNebula has stopped, and that its machines match the imported database.

Each host, storage host and old front-end (a machine that ran OpenNebula) runs a read-only shell
script. Each line of its output is a keyword and a value. The result is a ``Verdict`` with problems,
which prevent the zone's activation, and notes, which do not.
"""

import re
from base64 import b64decode
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from posixpath import basename
from shlex import quote
from typing import Literal, TypedDict, cast

from oned.agent.protocol import Query, requirements
from oned.agent.protocol.rulesets import Ruleset, refusal
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.pools import xml
from oned.model.tables import counters, rows
from oned.model.tables.orders import DUMMY, SSH, Target
from oned.model.vm_states import State
from oned.model.zones import Zone
from oned.resources import datastores
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.networks.model import Network
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Placement
from oned.resources.vms.model import Vm
from oned.resources.vms.steps import storage
from oned.resources.vms.storage import stored_files
from oned.resources.zone.activation import (
    domains,
    failure_hook,
    filters,
    firmware_files,
    old_probes,
    old_settings,
    old_volumes,
    tpms,
    vm_files,
)
from oned.resources.zone.activation.old_settings import Concern

_HOSTS = rows.loose("host_pool", "SELECT body FROM host_pool ORDER BY oid")
_DATASTORES = rows.loose("datastore_pool", "SELECT oid FROM datastore_pool")
_NETWORKS = rows.loose("network_pool", "SELECT body FROM network_pool ORDER BY oid")
_LIVE_VMS = rows.loose(
    "vm_pool", "SELECT oid FROM vm_pool INDEXED BY vm_pool_access WHERE state != ?"
)

_DAEMONS = r"""
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
list() { ls -A -- "$2/" | sed "s/^/$1 /"; }
processes=$(ps -eo pid=,args=) || echo "missing ps"
echo "$processes" | grep -E 'oned|onemonitord|monitord-client' | cut -c1-300 | sed 's/^/process /'
# OneZone's own unit has the same name.
unit=$(systemctl show --property=UnitFileState,ExecStart opennebula.service)
case $unit in *" serve"*) ;; *UnitFileState=enabled*) echo "unit enabled" ;; esac
"""
_PYTHON = "command -v python3 >/dev/null || echo 'missing python3'\n"
_DOMAINS = """\
domains=$(virsh -q -c qemu:///system list --name </dev/null) || echo 'missing libvirt'
for name in $domains; do echo "domain $name"; done
"""
_SELINUX = 'grep -qsx 1 /sys/fs/selinux/enforce && echo "selinux enforcing"\n'
# The host's own policy for unknown keys applies, but ssh adds them only to the first file.
_LOGIN = """\
known=$(ssh -G -- {host} </dev/null | sed -n 's/^userknownhostsfile //p' | grep -vx none)
ssh -n -oBatchMode=yes -oConnectTimeout=5 -oControlPath=none -oUpdateHostKeys=no \\
    -oUserKnownHostsFile="/dev/null $known" -- {host} true || echo refused {host}
"""
_SETTINGS = """\
[ ! -f {path} ] || echo "file {name} $(head -c {size} {path} | base64 | tr -d '\\n')"
"""
_SCRIPTS = """\
[ ! -d {remotes} ] || (cd {remotes} && for it in {patterns}; do
    [ ! -f "$it" ] || [ ! -x "$it" ] || echo "{word} $it"
done)
"""
_END = "echo end\n"

_ON_HOSTS = "/var/tmp/one"  # noqa: S108 (where OpenNebula copies its drivers)
_MISSING = {
    "ps": "Install procps there",
    "python3": "Install python3 there",
    "libvirt": "Check that 'virsh -c qemu:///system list' works there as oneadmin",
    "nft": f"Security groups need it. Install nftables, and run there: {requirements.SUDO_NFT.fix}",
    "ovs-ofctl": f"Security groups need it. Run there: {requirements.SUDO_OFCTL.fix}",
    "br_netfilter": "Security groups need it for IPv4 and IPv6: 'onehost prepare' loads it",
}
_IMAGE_FILE = re.compile(r"[0-9a-f]{32}")
_DOMAIN = re.compile(r"one-([0-9]{1,9})")
_IMPORT_AGAIN = "The database was copied before OpenNebula had stopped: import it again"


class Survey(TypedDict):
    """The query. Its result has the ``outputs`` and the ``errors`` by machine.

    A machine's shell function ``rules`` prints the nft script for its entry in ``rulesets``.
    """

    query: Literal["survey"]
    scripts: dict[str, str]
    rulesets: dict[str, Ruleset]


@dataclass
class Verdict:
    """``problems`` prevent the activation; ``notes`` do not."""

    problems: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


def run(call: Call, front_ends: Sequence[str], skipped: Collection[str]) -> Verdict:
    """Run the checks over SSH on all machines, and return the problems and notes.

    The ``skipped`` machines, which the administrator knows to be off, are left out.
    """
    survey = _Survey(call, front_ends, skipped)
    scripts = survey.scripts()
    outputs, errors = _ask(call, scripts, survey.rulesets())
    for name, output in outputs.items():
        survey.read(name, output)
    for name, reason in errors.items():
        survey.problem(f"{name} cannot be checked. {reason} If it is off, add: --skip {name}")
    survey.judge()
    if not errors:  # Otherwise the first round may have used up the time of the call.
        survey.rehearse()
    return survey.verdict


def _ask(
    call: Call, scripts: dict[str, str], rulesets: dict[str, Ruleset]
) -> tuple[dict[str, str], dict[str, str]]:
    """Run scripts on their machines. Return the complete outputs, and why others are missing."""
    query = cast("Query", Survey(query="survey", scripts=scripts, rulesets=rulesets))
    result = call.reader.ask(Target(SSH, ""), query) if scripts else None
    details = result.get("details", {}) if result else {}
    outputs = {}
    errors = {}
    for name in scripts:
        if (output := details.get("outputs", {}).get(name, "")).endswith("end\n"):
            outputs[name] = output
        else:
            errors[name] = details.get("errors", {}).get(name, "Its shell gave no answer.")
    return outputs, errors


class _Survey:
    """Builds each machine's script, and collects the findings from their output in ``verdict``."""

    def __init__(self, call: Call, front_ends: Sequence[str], skipped: Collection[str]) -> None:
        """Load the hosts, datastores and placements, and record problems with the arguments."""
        self.verdict = Verdict()
        self._call = call
        self._skipped = skipped
        self._front_ends = [machine for machine in front_ends if machine not in skipped]
        hosts = [Host.parse(str(body)) for (body,) in call.reader.rows(*_HOSTS())]
        self._all_hosts = [host for host in hosts if not host.read_only]
        self._hosts = {
            host.oid: host.name for host in hosts if host.target and host.vm_mad != DUMMY
        }
        live = call.reader.rows(*_LIVE_VMS(State.DONE.value[0]))
        self._live = {int(oid or 0) for (oid,) in live}
        oids = [int(oid or 0) for (oid,) in call.reader.rows(*_DATASTORES())]
        stores = Datastore.load_all(call.reader, oids)
        self._datastores = {
            store.oid: store
            for store in stores
            if not (store.read_only or store.is_dummy or store.is_backup)
        }
        self._placements = {place.vm: place for place in PLACEMENTS.find(call.reader)}
        self._lines: dict[str, defaultdict[str, list[str]]] = {}
        self._keepers = {store.bridge for store in self._datastores.values() if store.storage_host}
        surveyed = [store for store in self._datastores.values() if store.backend.imports.survey]
        self._surveys = {
            store.backend.disk_type.backend: survey
            for store in surveyed
            if (survey := store.backend.imports.survey)
        }
        self._bridges = {name for store in surveyed for name in store.bridges}
        self._rulesets = call.sliced("rule sets", partial(filters.build, hosts=self._hosts))
        if self._hosts and not front_ends:
            self.problem("The old front-ends are unknown. Name each one with --front-end HOST")
        known = {*front_ends, *self._hosts.values(), *self._keepers, *self._bridges}
        for name in sorted(set(skipped) - known):
            self.problem(f"{name} is neither a host nor an old front-end, so it cannot be skipped")

    def problem(self, text: str) -> None:
        """Add a problem to the verdict."""
        self.verdict.problems.append(xml.printable(text))

    def rulesets(self) -> dict[str, Ruleset]:
        """Return the rule set that nftables would get on each host, by the host's name."""
        return {self._hosts[oid]: filters.for_nft(rules) for oid, rules in self._rulesets.items()}

    def scripts(self) -> dict[str, str]:
        """Return the shell script to run on each machine that is not skipped, by its name."""
        parts: defaultdict[str, str] = defaultdict(str)
        for oid, name in self._hosts.items():
            parts[name] += _PYTHON + _DOMAINS + _SELINUX + vm_files.SCRIPT + domains.SCRIPT
            parts[name] += tpms.SCRIPT
            parts[name] += filters.script(self._rulesets.get(oid))
            if not self._front_ends:  # Each host has a copy of the drivers.
                parts[name] += _drivers(_ON_HOSTS)
        places: defaultdict[tuple[str, int], list[int]] = defaultdict(list)
        for placement in self._on_hosts():
            places[placement.hostname, placement.ds_id].append(placement.vm)
        for (name, oid), vms in sorted(places.items()):
            parts[name] += _listing(datastore := self._datastores[oid])
            arguments = f"{quote(datastore.base_path)} {' '.join(map(str, vms))}"
            parts[name] += f"disks {arguments}\ndefinitions {arguments}\n"
        for name in self._front_ends:
            parts[name] += _drivers("/var/lib/one/remotes") + domains.SCRIPT + self._stored()
            for oid in sorted({place.ds_id for place in self._on_front_ends()}):
                parts[name] += _listing(self._datastores[oid])
        for datastore in self._datastores.values():
            if datastore.storage_host:
                for name in {datastore.bridge, *self._front_ends}:
                    parts[name] += _listing(datastore)
        for name in sorted(self._keepers):
            others = (other for other in self._front_ends if other != name)
            parts[name] += _PYTHON + "".join(_LOGIN.format(host=quote(other)) for other in others)
        for word, survey in self._surveys.items():
            for name in self._surveyed():
                parts[name] += f"{{ {survey.script}\n}} </dev/null | sed 's/^/{word} /'\n"
        return {
            machine: _DAEMONS + parts[machine] + _END
            for machine in sorted(parts)
            if machine not in self._skipped
        }

    def _stored(self) -> str:
        """Return the script lines that print the domains of stopped and undeployed VMs."""
        places: defaultdict[str, list[str]] = defaultdict(list)
        for placement in self._placements.values():
            if placement.is_stored and (datastore := self._datastores.get(placement.ds_id)):
                places[quote(datastore.base_path)].append(str(placement.vm))
        return "".join(f"definitions {path} {' '.join(places[path])}\n" for path in sorted(places))

    def read(self, name: str, output: str) -> None:
        """Parse the output of the machine ``name``, and keep its values by keyword."""
        lines = self._lines[name] = defaultdict(list)
        for line in output.splitlines():
            word, _, value = line.partition(" ")
            lines[word].append(value.strip())

    def judge(self) -> None:
        """Run all checks on the outputs that were read, and add the findings to the verdict."""
        for name, lines in self._lines.items():
            for text in _daemons(name, lines["process"], is_enabled=bool(lines["unit"])):
                self.problem(text)
            for program in sorted(set(lines["missing"]) & _MISSING.keys()):
                self.problem(f"{name} cannot use {program}. {_MISSING[program]}")
            for errors in lines["nft"]:
                self.problem(f"{name}: {refusal(errors)}")
            if lines["selinux"]:
                self.problem(f"{name}: {requirements.SELINUX_ENFORCES}")
        self._check_domains()
        self._check_directories()
        self._check_datastores()
        self._check_vms()
        self._check_tpms()
        self._check_volumes()
        self._check_settings()
        self.verdict.notes += [f"{name} was not checked" for name in sorted(self._skipped)]

    def _surveyed(self) -> set[str]:
        """Return the names of the machines that may have to take over a volume."""
        return {*self._hosts.values(), *self._keepers, *self._bridges}

    def _on_hosts(self) -> Iterator[Placement]:
        """Yield the placements of the VMs that are on a real host and a checked datastore."""
        for placement in self._placements.values():
            if placement.host_id in self._hosts and placement.ds_id in self._datastores:
                yield placement

    def _on_front_ends(self) -> Iterator[Placement]:
        """Yield the placements of stopped or undeployed VMs whose files should be on a
        front-end.
        """
        for placement in self._placements.values():
            if placement.is_stored and (datastore := self._datastores.get(placement.ds_id)):
                if not datastore.backend.shares_directories and self._has_files(
                    placement, datastore
                ):
                    yield placement

    def _has_files(self, stored: Placement, datastore: Datastore) -> bool:
        """Return True if a stopped or undeployed VM has files, and not only shared volumes."""
        if not datastore.backend.shares_volumes:
            return True
        vm = self._call.view(Vm, stored.vm)
        return storage.has_files(vm, keeps_memory=stored_files.has_memory(vm))

    def _check_domains(self) -> None:
        """Add a problem for each guest on an unexpected host, or a note if its VM has ended."""
        last = counters.last_oid(self._call.reader, "vm_pool")
        for host_id, name in self._hosts.items():
            domains = self._lines[name]["domain"] if name in self._lines else []
            for oid in (int(match[1]) for match in map(_DOMAIN.fullmatch, domains) if match):
                if (home := self._placements.get(oid)) and home.host_id == host_id:
                    continue
                if oid in self._live or oid > last:
                    self.problem(f"VM {oid} runs on {name}, where it should not. {_IMPORT_AGAIN}")
                else:
                    self.verdict.notes.append(f"{name} runs one-{oid}, a VM that has ended")

    def _check_directories(self) -> None:
        """Add a problem for each VM directory that a host lacks, and a note if the front-ends
        lack one.
        """
        listed: dict[tuple[str, int], set[str]] = {}
        for placement in self._on_hosts():
            if (key := (placement.hostname, placement.ds_id)) not in listed:
                listed[key] = self._entries(*key)
            if placement.hostname in self._lines and str(placement.vm) not in listed[key]:
                self.problem(
                    f"{placement.hostname} has no directory"
                    f" {self._datastores[placement.ds_id].base_path}/{placement.vm}."
                    " Mount the datastore, or import again if the VM has moved. To go"
                    f" on without it: onevm recover --delete-db {placement.vm}"
                )
        checked = [name for name in self._front_ends if name in self._lines]
        for placement in self._on_front_ends() if checked else ():
            if not any(
                str(placement.vm) in self._lines[name][str(placement.ds_id)] for name in checked
            ):
                self.verdict.notes.append(
                    f"No front-end has the files of VM {placement.vm}. Its adoption fails unless"
                    " its storage host has them in"
                    f" {self._datastores[placement.ds_id].base_path}/{placement.vm}"
                )

    def _check_datastores(self) -> None:
        """Check that each datastore with images has a host that can manage them.

        A problem is added if there is none, or if a storage host must fetch files from an old
        front-end but cannot log in there. The number of images to fetch is added as a note.
        """
        fetchers = set(self._keepers) if any(self._on_front_ends()) else set()
        for oid, datastore in self._datastores.items():
            if not datastore.images:
                continue
            try:
                datastores.required_target(self._call, datastore)
            except Failure as failure:
                self.problem(failure.text)
            if keeper := datastore.storage_host:
                old = {entry for name in self._front_ends for entry in self._entries(name, oid)}
                if count := len(
                    list(filter(_IMAGE_FILE.fullmatch, old - self._entries(keeper, oid)))
                ):
                    fetchers.add(keeper)
                    self.verdict.notes.append(
                        f"{keeper} will fetch {count} of datastore {oid}'s images"
                    )
        for keeper in sorted(fetchers & self._lines.keys()):
            for name in self._lines[keeper]["refused"]:
                self.problem(
                    f"{keeper} must fetch files from {name}, but cannot log in there. Run as"
                    f" oneadmin on {keeper}: ssh-copy-id {name}"
                )

    def _check_vms(self) -> None:
        """Add a problem for each reason why a VM or its disk files cannot be taken over."""
        work = partial(vm_files.check, oids=sorted(self._live), targets=self._targets())
        for text in self._call.sliced("disks", work):
            self.problem(text)

    def rehearse(self) -> None:
        """Rehearse the adoptions, and have the hosts try the VMs' next domains and their files."""
        work = partial(domains.rehearse, lines=self._reported("definition"))
        rehearsal = self._call.sliced("domains", work)
        self.verdict.problems += map(xml.printable, rehearsal.problems)
        self.verdict.notes += map(xml.printable, rehearsal.notes)
        trials, sources = rehearsal.trials, rehearsal.sources
        scripts = {
            name: domains.script(trials[name]) + firmware_files.script(sources[name]) + _END
            for name in self._lines
            if name in trials or name in sources
        }
        outputs, errors = _ask(self._call, scripts, {})
        for name, reason in errors.items():
            self.verdict.notes.append(xml.printable(f"{name} has not tried its domains. {reason}"))
        findings = list[tuple[str, bool]]()
        for name, output in outputs.items():
            lines = re.findall(r"^refusal (.*)", output, re.MULTILINE)
            findings += domains.refusals(name, trials[name], lines)
        for name in sorted(sources):
            lines = re.findall(r"^source (.*)", outputs.get(name, ""), re.MULTILINE)
            is_asked = name in self._lines
            findings += firmware_files.findings(name, sources[name], lines if is_asked else None)
        for text, is_certain in findings:
            (self.verdict.problems if is_certain else self.verdict.notes).append(
                xml.printable(text)
            )

    def _check_tpms(self) -> None:
        """Add a problem for each host that cannot run the TPMs of its VMs."""
        names = self._lines.keys() & self._hosts.values()
        faults = {name: tpms.fault(self._lines[name]["tpm"]) for name in names}
        homes = {place.vm: place.hostname for place in self._on_hosts()}
        work = partial(tpms.check, oids=sorted(self._live), faults=faults, homes=homes)
        for text in self._call.sliced("TPMs", work):
            self.problem(text)

    def _check_volumes(self) -> None:
        """Let each storage backend check its volumes, and add the findings to the verdict."""
        hosts = self._surveyed() & self._lines.keys()
        for word, survey in self._surveys.items():
            work = partial(
                old_volumes.collect,
                survey=survey,
                vms=sorted(self._live),
                stores=self._datastores.values(),
                targets=self._targets(),
            )
            answers = {it: self._lines[it][word] for it in hosts}
            for finding in survey.judge(self._call.sliced(("volumes", word), work), answers):
                lines = self.verdict.problems if finding.is_problem else self.verdict.notes
                lines.append(xml.printable(finding.text))

    def _targets(self) -> dict[str, str]:
        """Map each reported disk file, as ``VM/disk.N``, to its link target, or "" if it is no
        link.
        """
        return dict(line.partition(" ")[::2] for line in self._reported("disk"))

    def _check_settings(self) -> None:
        """Add a problem or note for each of OpenNebula's settings that would stop applying."""
        call = self._call
        hosts = self._all_hosts
        clusters = {host.cluster_id: call.view(Cluster, host.cluster_id) for host in hosts}
        for holder in (*clusters.values(), *hosts):
            command = f"one{holder.KIND.word} update {holder.oid}"
            for concern in old_settings.of_template(holder.template, command):
                self._concern(f"{holder.KIND.word.title()} {holder.oid}", concern)
        files = {
            name: b64decode(text).decode(errors="replace")
            for name, _, text in (line.partition(" ") for line in self._reported("file"))
        }
        zone = call.view(Zone, call.zone_id).template
        cloud = old_settings.Cloud(
            zone_id=call.zone_id,
            zone=zone,
            defaults=[(host.template, clusters[host.cluster_id].template, zone) for host in hosts],
            networks=(Network.parse(str(body)) for (body,) in call.reader.rows(*_NETWORKS())),
            datastores=self._datastores.values(),
        )
        for name, concern in old_settings.of_files(files, cloud):
            self._concern(name, concern)
        for concern in old_settings.of_hooks(self._reported("hook")):
            self._concern("Network drivers", concern)
        for concern in old_probes.of_scripts(self._reported("probe")):
            self._concern("Monitoring", concern)
        for subject, concern in failure_hook.check(call, hosts, self._skipped):
            self._concern(subject, concern)

    def _concern(self, subject: str, concern: Concern) -> None:
        """Add a concern to the verdict: as a problem if guests would lose something, else as a
        note.
        """
        lines = self.verdict.problems if concern.is_loss else self.verdict.notes
        lines.append(xml.printable(f"{subject}: {concern.problem}. {concern.action}"))

    def _reported(self, word: str) -> list[str]:
        """Return the values that all machines have printed after the keyword ``word``."""
        return [value for lines in self._lines.values() for value in lines[word]]

    def _entries(self, name: str, datastore: int) -> set[str]:
        """Return the file names that the machine ``name`` has listed in a datastore's directory."""
        return set(self._lines[name][str(datastore)]) if name in self._lines else set()


def _listing(datastore: Datastore) -> str:
    """Return the script line that lists a datastore's directory, with its ID as the keyword."""
    return f"list {datastore.oid} {quote(datastore.base_path)}\n"


def _drivers(remotes: str) -> str:
    """Return the script lines that print the drivers' settings, and name their hooks and probes.

    ``remotes`` is the directory of OpenNebula's drivers on the machine.
    """
    folders = {name: f"/etc/one/{folder}" for name, folder in old_settings.IN_ETC.items()}
    folders |= {name: f"{remotes}/{folder}" for name, folder in old_settings.IN_REMOTES.items()}
    files = "".join(
        _SETTINGS.format(name=name, path=f"{folder}/{name}", size=old_settings.FILE_BYTES)
        for name, folder in folders.items()
    )
    return files + "".join(
        _SCRIPTS.format(remotes=remotes, word=word, patterns=" ".join(patterns))
        for word, patterns in (("hook", old_settings.HOOKS), ("probe", old_probes.PATTERNS))
    )


def _daemons(name: str, processes: list[str], *, is_enabled: bool) -> Iterator[str]:
    """Yield a problem for each oned, onemonitord or monitoring probe of OpenNebula on a machine.

    If neither daemon runs, also yield one if their unit would start at boot (``is_enabled``).
    """
    stop = "sudo systemctl disable --now opennebula"
    for pid, program, *arguments in (line.split() for line in processes if len(line.split()) > 1):
        # OneZone's oned is a script, so its program is Python.
        if basename(program) in ("oned", "onemonitord"):
            yield f"OpenNebula's {basename(program)} runs on {name}. Run there: {stop}"
            is_enabled = False
        elif any(argument.endswith("/monitord-client.rb") for argument in arguments[:2]):
            yield f"OpenNebula's monitoring probe runs on {name}. Run there: kill {pid}"
    if is_enabled:
        yield f"OpenNebula would start again when {name} boots. Run there: {stop}"
