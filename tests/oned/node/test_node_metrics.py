"""What a node measures ends up in its server's registry, under names that dashboards know."""

from prometheus_client import CollectorRegistry

from oned.node import Metrics


def test_writes_elections_and_snapshots():
    registry, of_another = CollectorRegistry(), CollectorRegistry()
    measured = Metrics(registry)
    Metrics(of_another)
    Metrics()  # nobody asks for it
    measured.batch(7, 0.002)
    measured.commit(0.004)
    measured.sync(0.003)
    measured.election("won", 1.2)
    measured.election("lost")
    measured.snapshot("sent", "failed")

    def value(name: str, **labels: str) -> float | None:
        return registry.get_sample_value(name, labels)

    assert value("oned_write_batch_entries_sum") == 7
    assert value("oned_write_seconds_sum") == 0.002
    assert value("oned_commit_seconds_sum") == 0.004
    assert value("oned_fsync_seconds_sum") == 0.003
    assert value("oned_elections_total", outcome="won") == 1
    assert value("oned_elections_total", outcome="lost") == 1
    assert value("oned_election_seconds_sum") == 1.2
    assert value("oned_snapshots_total", direction="sent", outcome="failed") == 1
    assert of_another.get_sample_value("oned_write_seconds_sum") == 0
