"""Files on hosts: complete or absent, and the last good copy is deleted last."""

from proof.mutants.faults import DIRECTORIES, DISKS, MACHINES, OPERATIONS
from proof.mutants.mutant import CLOUD, Edit, Mutant

_PLACEMENTS = "oned.agent.actions.placements"

MUTANTS = (
    Mutant(
        "disk-written-in-place",
        "A disk is written under a temporary name.",
        (Edit(DISKS, 'f"{path}{_PARTIAL}{attempt.unique_name()}"', "path"),),
        runs=CLOUD,
    ),
    Mutant(
        "disk-not-synced",
        "A disk is synced before it gets its name.",
        (
            Edit(
                DISKS, "            await attempt.interruptible(system.sync(temporary, host))\n", ""
            ),
        ),
        runs=CLOUD,
    ),
    Mutant(
        "disk-name-not-synced",
        "A disk's name is durable before the order is done.",
        (Edit(DISKS, "files.rename(system, temporary", "system.rename(temporary"),),
        runs=CLOUD,
    ),
    Mutant(
        "found-disk-not-synced",
        "A disk that a killed agent has renamed is synced by the next one.",
        (Edit(DISKS, "    await system.sync(split(path)[0])\n    return True", "    return True"),),
        runs="image-clone/agent-killed",
    ),
    Mutant(
        "existing-directory-means-prepared",
        "An order to prepare a VM is done only when all disks are there.",
        (
            Edit(
                MACHINES,
                "    await store.claim()\n",
                "    with suppress(Failed):\n"
                "        await store.require()\n"
                '        return {"outcome": "done"}\n'
                "    await store.claim()\n",
            ),
        ),
        runs="create/agent-killed",
    ),
    Mutant(
        "foreign-directory-used",
        "The directory of another VM is never written to.",
        (Edit(DIRECTORIES, " == _owner(attempt)", " is not None"),),
        runs="create-over-foreign-directory",
    ),
    Mutant(
        "foreign-directory-deleted",
        "The directory of another VM is moved aside, never deleted.",
        (Edit(DIRECTORIES, "files.rename(system, directory, aside)", "system.remove(directory)"),),
        runs="create-over-foreign-directory",
    ),
    Mutant(
        "cleanup-leaves-the-disks",
        "A VM that is done has no files on its host.",
        (Edit(_PLACEMENTS, "await storage.of(attempt, machine).delete_all()", "pass"),),
        runs="terminate-hard",
    ),
    Mutant(
        "cleanup-leaves-the-domain",
        "A VM that is deleted does not run any more.",
        (Edit(_PLACEMENTS, "Action(release)", "Action(machines.inspect)"),),
        runs="recover-recreate",
    ),
    Mutant(
        "disks-deleted-after-a-failed-save",
        "A persistent disk is deleted only when its copy is in the log.",
        (Edit(f"{OPERATIONS}.terminate", "if not teardown.is_confirmed(result):", "if False:"),),
        runs="terminate-after-failed-save",
    ),
    Mutant(
        "powered-off-vm-not-saved",
        "The persistent disks of a VM that is off are saved, too.",
        (
            Edit(
                f"{OPERATIONS}.terminate",
                "run.vm.deploy_id or run.vm.current_history.rstime",
                "run.began_in in power.UP",
            ),
        ),
        runs="terminate-persistent",
    ),
    Mutant(
        "image-deleted-before-it-is-saved",
        "An image is replaced in one step, by a complete copy.",
        (
            Edit(
                MACHINES,
                "    target = Location(",
                '    await attempt.system.remove(image["path"], image["host"])\n'
                "    target = Location(",
            ),
        ),
        runs="terminate-persistent",
    ),
    Mutant(
        "save-noted-before-it-is-done",
        "A save that was interrupted is continued.",
        (
            Edit(
                MACHINES,
                "        await disks.publish(",
                '        await attempt.note(f"saved {name}", True)\n        await disks.publish(',
            ),
        ),
        runs="terminate-persistent/leader-killed",
    ),
    Mutant(
        "images-on-the-front-end",
        "No file that a VM needs is on one front-end only.",
        (
            Edit(
                "oned.resources.datastores.space",
                "if host := target(call, datastore):",
                'if host := target(call, datastore) or Target(SSH, "localhost"):',
            ),
        ),
        runs=CLOUD,
    ),
)
