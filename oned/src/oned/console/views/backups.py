"""Console views of backup jobs, and of how old each VM's last backup is."""

from collections.abc import Callable, Hashable, Iterable
from functools import cached_property
from itertools import chain

from oned.console import backup_facts, backup_obstacles, messages, search
from oned.console.backup_facts import VmFacts
from oned.console.backup_obstacles import Obstacles
from oned.console.names import Names
from oned.console.selection import BATCH, KEPT_MIN, Pool, Selection
from oned.console.views import columns
from oned.console.views.base import Json, Paced, View, identity
from oned.console.views.pools import POOLS
from oned.model.access import rules
from oned.model.access.permissions import Right
from oned.model.calls import access, wording
from oned.model.calls.call import Call
from oned.model.common.lists import ALL, FROM_START, TO_END
from oned.resources.settings.backup_settings import Backups
from oned.resources.vm_sets.backupjobs.attributes import DATASTORE_ID
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms.backups.rows import FAILURES
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules.model import JOB_SCHEDULES
from oned.transactions.fair_scheduling import pause

JOB_TABLES = (BackupJob.KIND.table, JOB_SCHEDULES.name, *backup_obstacles.TABLES)

_JOBS = Pool(
    BackupJob.KIND,
    ("one.backupjobpool.info", ALL, FROM_START, TO_END),
    groups=("all",),
    group_of=lambda _body: "all",
    row=identity,
    text=columns.searched_head,
)
_AGES = ("missing", "outdated", "unknown", "recent")
"""The groups of VMs by their last backup, the most urgent first."""


def visible_job(call: Call, oid: int) -> Json | None:
    """Return the row of a backup job, or None if it does not exist or the user may not see it."""
    job = call.peek(BackupJob, oid)
    if job and call.may(access.needs(Right.USE, job, job.KIND, lock=False)):
        return _job_row(call, job)
    return None


def _job_row(call: Call, job: BackupJob) -> Json:
    """Return a job's settings, the result of its last run, and the time of its next."""
    settings = Backups(job.settings)
    return {
        "id": job.oid,
        "name": job.name,
        "owner": job.uname,
        "datastore": DATASTORE_ID.read(job.template.get("DATASTORE_ID"), -1),
        "keep_last": settings.keep_last if "KEEP_LAST" in job.settings else None,
        "is_incremental": settings.is_incremental if "MODE" in job.settings else None,
        "covers_all": job.covers_all,
        "vms": len(_members(job)),
        "done": len(job.updated_vms),
        "failed": len(job.error_vms),
        "is_running": job.is_running,
        "last_run": job.last_backup_time,
        "next_run": backup_facts.next_run(call, job),
    }


def _members(job: BackupJob) -> list[int]:
    """Return a job's VMs. For a job that covers all, they are those that its last run lists."""
    if job.covers_all:
        return sorted(job.updated_vms | job.outdated_vms | job.backing_up_vms | job.error_vms)
    return list(job.vms)


def _job_details(call: Call, obstacles: Obstacles, job: BackupJob) -> Json:
    """Return how long a job's last run took, and why its next would be refused, or ""."""
    return {"seconds": backup_facts.seconds_run(call, job), "obstacle": obstacles.of_job(job)}


async def _read_vms[T](view: View, ids: Iterable[int], extract: Callable[[str], T]) -> dict[int, T]:
    """Return what ``extract`` reads from each VM's XML, from the server's cache where possible."""
    snapshot = view.viewer.versions(rules.TABLE)
    cached = view.shared.cache.column(Vm.KIND.table, extract, snapshot)
    return await backup_facts.read_vms(view.viewer, ids, extract, cached)


def _last_failure(call: Call, vm: int) -> str:
    """Return why a VM's last backup failed, or "" if it did not. Checks no permissions."""
    failure = FAILURES.get(call.reader, vm)
    return wording.sentence(messages.plain(failure.message)) if failure else ""


class JobsView(View):
    """The backup jobs that the user may see."""

    @cached_property
    def _jobs(self) -> Selection:
        """The visible jobs that match the search."""
        filters = [(_JOBS.text, search.predicate(self.query.search))]
        return Selection(self.viewer, self.shared.cache, _JOBS, filters)

    def stamp(self) -> Hashable:
        """Return a value that changes with any job, its schedule, a user or a datastore."""
        return self.viewer.versions(*JOB_TABLES)

    async def read(self) -> Json:
        """Return one page of the jobs that match the search, and their number."""
        await self._jobs.refresh()
        call = self.viewer.call()
        obstacles = Obstacles(call)
        rows = []
        for oid in self._jobs.ids("", self.query.offset, self.query.limit):
            if row := visible_job(call, oid):
                rows.append(row | _job_details(call, obstacles, call.view(BackupJob, oid)))
            await pause()
        Names(self.viewer).add(rows, datastore="datastore")
        counts = self._jobs.counts()
        return {"rows": rows, "counts": counts, "total": counts["all"]}


class JobView(View):
    """The backup job ``query.id``."""

    _shown_vms: tuple[int, ...] = ()

    def stamp(self) -> Hashable:
        """Return a value that changes with the job, its shown VMs, schedules and obstacles."""
        journal = self.shared.journal
        return (
            journal.of(BackupJob.KIND.table, self.query.id),
            tuple(journal.of(Vm.KIND.table, oid) for oid in self._shown_vms),
            self.viewer.versions(JOB_SCHEDULES.name, *backup_obstacles.TABLES),
        )

    async def read(self) -> Json:
        """Return the job with its schedules, and a page of its VMs, the failed ones first.

        ``error`` is the job's last error, but only if the row of a failed VM has no cause.
        """
        call = self.viewer.call()
        query = self.query
        job = call.load_authorized(BackupJob, query.id, Right.USE, lock=False)
        names = Names(self.viewer)
        statuses = (
            dict.fromkeys(job.updated_vms, "done")
            | dict.fromkeys(job.outdated_vms, "waiting")
            | dict.fromkeys(job.backing_up_vms, "running")
            | dict.fromkeys(job.error_vms, "failed")
        )
        ids = sorted(_members(job), key=lambda oid: oid not in job.error_vms)
        rows = []
        obstacles = Obstacles(call)
        self._shown_vms = tuple(ids[query.offset : query.offset + query.limit])
        vms = (
            {}
            if obstacles.of_job(job)
            else await _read_vms(self, self._shown_vms, backup_facts.of_vm)
        )
        for oid in self._shown_vms:
            name = names.of("vm", oid)
            cause = _last_failure(call, oid) if name and oid in job.error_vms else ""
            row: Json = {"id": oid, "name": name, "status": statuses.get(oid), "cause": cause}
            row["obstacle"] = obstacles.of_member(job, vms[oid]) if name and oid in vms else ""
            rows.append(row)
        lacks_cause = any(row["status"] == "failed" and not row["cause"] for row in rows)
        summary = _job_row(call, job) | _job_details(call, obstacles, job)
        names.add([summary], datastore="datastore")
        fields = ("id", "time", "period", "time_zone", "end_type", "end_value")
        return summary | {
            "members": {"rows": rows, "total": len(ids)},
            "schedules": [
                {field: getattr(action, field) for field in fields}
                | {"days": action.listed_days, "message": messages.plain(action.message)}
                for action in backup_facts.pending_schedules(call, job)
            ],
            "error": messages.plain(job.template.get("ERROR")) if lacks_cause else "",
            "may_manage": call.may(access.needs(Right.MANAGE, job, job.KIND, lock=False)),
        }


class CoverageView(Paced):
    """The user's VMs by the age of their last restorable backup.

    A backup is recent for ``query.seconds``. Only changed VMs and images are read again.
    """

    SECONDS = 5

    @cached_property
    def _vms(self) -> Selection:
        """The visible VMs that are not terminated, and match the search."""
        pool = POOLS["vms"]
        filters = [(pool.text, search.predicate(self.query.search))] if self.query.search else []
        return Selection(self.viewer, self.shared.cache, pool, filters)

    @cached_property
    def _backups(self) -> Selection:
        """The visible backup images."""
        return Selection(self.viewer, self.shared.cache, POOLS["backups"])

    def changes(self) -> Hashable:
        """Return a value that changes with any VM, image, backup job, user or datastore."""
        return self.viewer.versions(Vm.KIND.table, "image_pool", *JOB_TABLES)

    async def _by_age(self) -> dict[str, list[tuple[int, int, str]]]:
        """Return the time of the last backup, the ID and the group of each VM, sorted, by group.

        The user's pages share the result for up to a minute, while no VM or image changes.
        """
        viewer = self.viewer
        recent_since = viewer.services.now() - self.query.seconds
        key = "coverage", viewer.rights(), self.query.search, self.query.seconds
        basis = viewer.versions(Vm.KIND.table, "image_pool"), recent_since // 60
        if (cached := self.shared.cache.result(key)) and cached[0] == basis:
            return dict(cached[1])
        await self._vms.refresh()
        images_by_vm = await _read_vms(self, self._vms.ordered(""), backup_facts.image_ids)
        await self._backups.refresh()
        times = await self._backups.values(backup_facts.restore_point)
        groups: dict[str, list[tuple[int, int, str]]] = {name: [] for name in _AGES}
        for position, (oid, images) in enumerate(images_by_vm.items()):
            last, group = _last_backup(images, times, recent_since)
            groups[group].append((last, oid, group))
            if position % BATCH == 0:
                await pause()
        for entries in groups.values():
            entries.sort()
        if len(images_by_vm) >= KEPT_MIN:
            self.shared.cache.remember(key, (basis, groups))
        return groups

    async def read(self) -> Json:
        """Return a page of the matching VMs, the most urgent first, and the count of each group."""
        query = self.query
        groups = await self._by_age()
        wanted = (groups[name] for name in _AGES if query.group in ("", name))
        matching = [*chain.from_iterable(wanted)]
        call = self.viewer.call()
        obstacles = Obstacles(call)
        jobs: dict[int, Json | None] = {}
        rows = []
        shown = matching[query.offset : query.offset + query.limit]
        vms = await _read_vms(self, [oid for _, oid, _ in shown], backup_facts.of_vm)
        for last, oid, group in shown:
            if (vm := vms.get(oid)) is None:
                continue
            if vm.job not in jobs:
                jobs[vm.job] = visible_job(call, vm.job)
            row = _vm_row(call, oid, vm, jobs[vm.job]) | obstacles.plan(vm)
            rows.append(row | {"last": last, "group": group})
            await pause()
        counts = {name: len(entries) for name, entries in groups.items()}
        return {"rows": rows, "counts": counts, "total": len(matching)}


def _last_backup(
    images: tuple[int, ...], times: dict[int, int], recent_since: int
) -> tuple[int, str]:
    """Return the time of a VM's last visible backup, or 0, and the VM's group in ``_AGES``.

    ``times`` has the restore point of each visible backup. The group is "unknown" if none is
    recent, and the VM's newest backup is hidden from the user.
    """
    last = max((times.get(image, 0) for image in images), default=0)
    if last and last >= recent_since:
        return last, "recent"
    if images and max(images) not in times:
        return last, "unknown"
    return last, "outdated" if last else "missing"


def _vm_row(call: Call, oid: int, vm: VmFacts, job: Json | None) -> Json:
    """Return a VM's names, last failure and job. ``job`` is the row of its visible job."""
    return {
        "id": oid,
        "name": vm.name,
        "owner": vm.owner,
        "cause": _last_failure(call, oid),
        "job": vm.job,
        "visible_job": job,
    }
