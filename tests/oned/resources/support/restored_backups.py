"""A zone whose backups are files, and whose database can go back in time while they stay."""

import asyncio
import getpass
import os
import shutil
import sqlite3
from contextlib import closing
from types import SimpleNamespace

from oned import fsck
from oned.agent.backups import survey
from oned.agent.linux import Linux
from oned.controller.backup_survey import Survey
from oned.controller.drivers.interface import Unreachable
from oned.model.tables import counters
from oned.resources.backups import chains
from oned.resources.images import Image
from tests.oned.resources.support.backup_zone import VAULT, Backups


class RestoredBackups(Backups):
    """The tests answer orders, and a real agent answers the survey.

    Attributes:
        record: what each backup gets as its VM's record; none if it is empty.
        silent: the directories about which the backup server does not answer; "" is its top.
    """

    def __init__(self, directory, **options):
        self.directory, self.record, self.silent = directory, "", set()
        self._captures = {}
        super().__init__(**options)

    def answer(self, outcome="done", **values):
        work = self.order().order["work"]
        if work["action"] == "capture":
            self._captures[work["label"]] = work["increment"], work["description"]
            values = {"size_mb": 1}
        elif work["action"] in ("store-backup", "merge-backups"):
            values = self.store(work)
        elif work["action"] in ("delete-backups", "discard-backup"):
            for source in work.get("sources") or [work["label"]]:
                shutil.rmtree(self._path(work["repository"]) / source, ignore_errors=True)
        return super().answer(outcome, **values)

    def store(self, work):
        """Write the files of an order, and return its result."""
        label, self.now = work["label"], self.now + 60
        number, description = self._captures[
            work["chain"][-1]["source"] if "chain" in work else label
        ]
        (backup := self._path(work["repository"]) / label).mkdir(parents=True)
        files = {f"disk.0.{number}": "data", "vm.xml": description, "vm.record": self.record}
        for name in filter(files.get, files):
            (backup / name).write_text(files[name])
            os.utime(backup / name, (self.now, self.now))
        return {"size_mb": 1, "details": {"source": label}}

    def _path(self, repository):
        return self.directory / repository["path"].partition(f"/{VAULT}/")[2]

    def save(self):
        self._connection.commit()
        return self._connection.serialize()

    def restore(self, saved):
        """Go back to saved tables. The counter keeps labels apart, as random digits would."""
        last_label = counters.last_oid(self, "vm_backups")
        self._connection.commit()
        # SQLite may crash if a connection with cached statements is deserialized into.
        with closing(sqlite3.connect(":memory:")) as copy:
            copy.deserialize(saved)
            copy.backup(self._connection)
        self.write([counters.raise_to("vm_backups", last_label)])
        with self.draft() as draft:
            chains.begin(draft)

    def survey(self):
        """Survey the datastore once, and return how its backups differ."""

        async def decide(*arguments):
            self.decide(*arguments)

        async def ask(_target, query):
            path = self._path(query["repository"])
            if path in {self.directory / name for name in self.silent}:
                raise Unreachable("no route")
            local = {"driver": "rsync", "host": "", "user": getpass.getuser(), "path": str(path)}
            query["repository"] |= local
            return await survey.answer(Linux(str(self.directory)), query)

        asyncio.run(Survey(SimpleNamespace(read=self.decide, decide=decide), ask, VAULT).run())
        return [reason for difference in chains.differences(self) for reason in difference.reasons]

    def reclaim(self):
        for difference in chains.differences(self) * 2:  # A repetition must change nothing.
            with self.draft() as draft:
                chains.reclaim(draft, difference)
        assert chains.differences(self) == []
        assert [finding.text for finding in fsck.check(self)] == []

    def files(self):
        return sorted(path.name for path in self.directory.glob("*/*"))

    def listed(self):
        """Describe the backups, without the IDs and names of their images."""
        return sorted(
            (
                *(image.source, image.state, image.uid, image.gid, image.size),
                [increment[:3] for increment in image.increments],
                *(list(image.vms), image.backup_disk_ids, image.template.get("BACKUP_DISKS")),
            )
            for image in Image.load_all(self, self.backups())
        )
