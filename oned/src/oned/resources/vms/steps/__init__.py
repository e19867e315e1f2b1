"""Code that several operations share: power, teardown, hotplug, snapshots and moves."""
