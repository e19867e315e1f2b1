"""A server that missed samples copies them in pages, also across a restart."""

from types import SimpleNamespace

from oned.base.clock_and_rng import Sources
from oned.config import Config
from oned.controller import sample_relay
from oned.model.observed import Observed
from oned.model.samples import HOST, HostSample
from oned.storage.sample_file import SampleFile


async def test_missed_samples_are_copied(tmp_path, monkeypatch):
    monkeypatch.setattr(sample_relay, "MESSAGE_SAMPLES", 2)
    relays, samples, taken, is_connected = {}, {}, [], True

    def now():
        return 100_000 + 300 * len(taken)

    def start(name, peer):
        tables = SimpleNamespace(rows=lambda *_query: [])
        services = SimpleNamespace(
            observed=Observed(),
            config=Config(),
            database=SimpleNamespace(reader=tables, table_version=len),
            sources=Sources(now=now, wall=now),
            now=now,
        )
        channel = SimpleNamespace(
            peers=lambda: [peer],
            send=lambda to, data: is_connected and relays[to].received(name, data),
        )
        relays[name] = sample_relay.SampleRelay(services, channel, SampleFile(tmp_path / name))
        samples[name] = services.observed.samples

    async def run(rounds):
        for _ in range(rounds):
            taken.append(HostSample(0, now() + 300, *[0] * 6))
            samples["leader"].publish(taken[-1:])
            await relays["follower"].tick()
            await relays["leader"].tick()

    def copied():
        return [each for part in samples["follower"].series(HOST, 0, 0) for each in part]

    start("leader", "follower")
    start("follower", "leader")
    await run(2)
    assert copied() == taken
    is_connected = False
    await run(9)
    is_connected = True
    await run(3)
    assert copied() != taken
    await relays["follower"].close()
    start("follower", "leader")
    relays["follower"].received("leader", b"not a message")
    await run(12)
    assert copied() == taken
    for relay in relays.values():
        await relay.close()
