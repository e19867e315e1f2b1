"""Removes the login keys of storage hosts from a hypervisor, as part of its check.

Only a machine that says that it has no libvirt loses its key. Any other may be a hypervisor that is
not registered yet, or under another name, and needs the key for migrations.
"""

from collections.abc import Collection

from oned.controller.witnesses import Shell, run_scripts
from oned.resources.trust import scripts

_LOGINS_MAX = 16


class KeyRemover:
    def __init__(self, shell: Shell, seconds: float) -> None:
        """Run scripts through ``shell``, and allow ``seconds`` for each round of them."""
        self._shell = shell
        self._seconds = seconds
        self._with_libvirt: set[str] = set()

    async def run(self, host: str, machines: Collection[str]) -> set[str]:
        """Remove from ``host`` the keys of those ``machines`` that have no libvirt.

        Returns the machines that it still accepts; all of them if it does not answer.
        """
        if not machines:
            return set()
        if not (listed := await self._run({host: scripts.LIST_ACCEPTED})):
            return set(machines)
        accepted = scripts.accepted(listed[host]).intersection(machines)
        outputs = await self._run(dict.fromkeys(accepted - self._with_libvirt, scripts.COLLECT))
        answers = {
            name: keys for name, text in outputs.items() if (keys := scripts.collected(text))
        }
        self._with_libvirt.update(name for name, keys in answers.items() if keys.has_libvirt)
        barred = sorted(answers.keys() - self._with_libvirt)
        if barred and await self._run({host: scripts.distribute({}, barred=barred)}):
            accepted.difference_update(barred)
        return accepted

    async def _run(self, by_machine: dict[str, str]) -> dict[str, str]:
        """Run scripts on machines, and return the outputs of those that succeed."""
        outputs, _ = await run_scripts(self._shell, by_machine, self._seconds, _LOGINS_MAX)
        return {name: text for name, text in outputs.items() if scripts.has_succeeded(text)}
