"""Reads the outcome of a backup job's run from the job's XML, for ``--wait``.

Polling the job takes one call however many VMs it has, and needs no rights on them.
"""

import re

from lxml.etree import _Element


def queued_by(method: str, job: _Element) -> frozenset[int]:
    """Return the IDs of the VMs that a call of the API method on ``job`` is about to back up."""
    by_verb = {"backup": _members(job), "retry": _listed(job, "ERROR_VMS")}
    return by_verb.get(method.rpartition(".")[2], frozenset())


def outcome(job: _Element, queued: frozenset[int]) -> tuple[str, str]:
    """Return "open", "done" or "failed" for the backups of the VMs ``queued``, and a description.

    VMs that have left the job do not count. A cancelled backup counts as failed.
    """
    if job.findtext("TEMPLATE/BACKUP_VMS") == "ALL":
        return _outcome_for_all(job)
    wanted = queued & _members(job)
    missing = wanted - _listed(job, "UPDATED_VMS")
    text = f"{len(wanted) - len(missing)} of {len(wanted)} VMs backed up"
    if missing & (_listed(job, "OUTDATED_VMS") | _listed(job, "BACKING_UP_VMS")):
        return "open", text
    if missing:
        return "failed", f"{text}: {job.findtext('TEMPLATE/ERROR') or 'It was cancelled'}"
    return "done", text if wanted else "no backup to wait for"


def _outcome_for_all(job: _Element) -> tuple[str, str]:
    """Return the outcome of a job that covers all VMs. It finds them only as it runs."""
    text = f"{len(_listed(job, 'UPDATED_VMS'))} VMs backed up"
    if job.xpath("NEXT_VM | OUTDATED_VMS/ID | BACKING_UP_VMS/ID"):
        return "open", text
    error = job.findtext("TEMPLATE/ERROR")
    return ("failed", f"{text}: {error}") if error else ("done", text)


def _members(job: _Element) -> frozenset[int]:
    """Return the IDs of the job's VMs."""
    return frozenset(map(int, re.findall(r"\d+", job.findtext("TEMPLATE/BACKUP_VMS", ""))))


def _listed(job: _Element, status: str) -> frozenset[int]:
    """Return the VM IDs in one of the job's status lists, such as ERROR_VMS."""
    return frozenset(int(vm.text or "") for vm in job.iterfind(f"{status}/ID"))
