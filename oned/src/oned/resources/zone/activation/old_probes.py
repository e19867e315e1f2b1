"""Names the custom monitoring scripts (probes) of an OpenNebula cloud. None of them runs here."""

from collections.abc import Iterable, Iterator

from oned.resources.zone.activation.old_settings import Concern

PATTERNS = ("im/kvm-probes.d/*/*/*", "im/qemu-probes.d/*/*/*")
"""The probes' paths below /var/lib/one/remotes."""

_SHIPPED = {
    "host/beacon": ("date.sh", "monitord-client-shepherd.sh"),
    "host/monitor": ("linux_usage.rb", "numa_usage.rb", "prediction.sh"),
    "host/system": (
        *("architecture.sh", "clean_db.rb", "cpu.sh", "cpu_features.sh", "linux_host.rb"),
        *("machines_models.rb", "memory_encryption.rb", "monitor_ds.rb", "name.sh"),
        *("nfs_automounted.rb", "numa_host.rb", "pci.rb", "version.sh", "wild_vm.rb"),
    ),
    "vm/execution": ("exec.rb",),
    "vm/monitor": ("monitor_ds_vm.rb", "poll.rb"),
    "vm/snapshot": ("recovery.rb",),
    "vm/status": ("state.rb",),
}
"""The probes of OpenNebula 6.8 to 7.4, by directory."""


def of_scripts(paths: Iterable[str]) -> Iterator[Concern]:
    """Yield a concern for each probe in ``paths`` whose name is not one that OpenNebula ships.

    If ``paths`` also has OpenNebula's own probes, a last concern says that edits are not detected.
    """
    has_shipped = False
    for path in sorted(set(paths)):
        folder, _, name = path.partition("-probes.d/")[2].rpartition("/")
        if name in _SHIPPED.get(folder, ()):
            has_shipped = True
        else:
            command = "onevm" if folder.startswith("vm/") else "onehost"
            yield Concern(
                f"The probe {path} will no longer run, so its attributes are not refreshed",
                f"Run it from a timer, and pass its output to '{command} update --append'.",
            )
    if has_shipped:
        yield Concern(
            "OpenNebula's own probes will no longer run, and were not checked for your edits",
            "If you have added attributes to one, set them with 'onehost update --append'.",
        )
