"""VMs on a filtered network, and changes of their security groups."""

from functools import partial

from proof.sim.cloud.declarations import LOCAL, Case, Verb

VERBS = {
    f"sg-{verb}": Verb(
        ("RUNNING",), method=f"one.vm.{verb}sg", arguments=lambda _tables, _vm: (0, 0)
    )
    for verb in ("attach", "detach")
}

_local = partial(Case, storages=(LOCAL,))


def _switch(before: str, script: str) -> Case:
    return _local(before, script, ("switch-restarts",))


CASES = {
    "firewall-boot": _local("use-fw create poweroff-hard", "resume"),
    "firewall-hotplug": _local("use-fw create", "nic-attach"),
    "firewall-alias": _local("use-fw create", "alias-attach"),
    "firewall-attach": Case("use-fw create sg-detach", "sg-attach"),
    "firewall-migrating": _local("use-fw create", "live-migrate @send sg-detach"),
    "switch-boot": _switch("use-ovs create poweroff-hard", "resume"),
    "switch-hotplug": _switch("use-ovs create", "nic-attach"),
    "switch-migrating": _switch("use-ovs create", "live-migrate @send sg-detach"),
    "switch-filter-on": _switch("use-ovs filter-off create", "filter-on"),
    "switch-filter-off": _switch("use-ovs create", "filter-off"),
}
