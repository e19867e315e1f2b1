"""Series are rendered as Prometheus reads them, and each scraper learns once that one has ended."""

import pytest
from prometheus_client.parser import text_string_to_metric_families

from oned.telemetry import series
from oned.telemetry.series import Endings, Gauges, render

THINGS = Gauges(("name",), {"size": "Its size.", "age": "Its age."})


def things(*names):
    return {THINGS: {THINGS.labelled(name): (1, 0.5) for name in names}}


def samples(current, ended):
    text = b"".join(render(current, ended, 7000)).decode()
    families = text_string_to_metric_families(text)
    return [
        (it.name, it.labels["name"], it.value, it.timestamp) for f in families for it in f.samples
    ]


@pytest.mark.parametrize("name", ['a"} 1\nup{b="', "back\\slash\\", "\\n", "Größe {0} %s", ""])
def test_a_name_stays_text(name):
    assert samples(things(name), {}) == [("size", name, 1, 7), ("age", name, 0.5, 7)]


def test_only_an_ended_series_has_no_timestamp():
    assert samples(things("a"), things("b"))[:2] == [("size", "a", 1, 7), ("size", "b", 1, None)]


def test_many_series_come_in_short_pieces():
    pieces = list(render(things(*range(2 * series.PIECE_LINES + 1)), {}, 0))
    assert [it.count(b"\n") for it in pieces] == [2, series.PIECE_LINES, series.PIECE_LINES, 1] * 2


def scrape(endings, scraper, now, *names):
    endings.follow(things(*names), now)
    ended = endings.untold(scraper, now)
    endings.told(scraper, now)
    return list(ended.get(THINGS, ()))


def test_each_scraper_is_told_once():
    endings = Endings()
    assert scrape(endings, "first", 0, "a") == scrape(endings, "second", 1, "a") == []
    assert scrape(endings, "first", 2) == ['{name="a"}']
    assert scrape(endings, "first", 3) == scrape(endings, "new", 4) == []
    assert scrape(endings, "second", 5) == ['{name="a"}']
    assert scrape(endings, "second", 6) == []


def test_a_series_that_has_returned_is_not_sent_twice():
    endings = Endings()
    scrape(endings, "slow", 0, "a")
    scrape(endings, "quick", 1)
    assert scrape(endings, "slow", 2, "a") == []


def test_a_series_that_prometheus_has_dropped_is_not_revived():
    endings = Endings()
    scrape(endings, "late", 0, "a")
    assert scrape(endings, "late", series.LOOKBACK_SECONDS) == []


def test_the_scraper_that_was_away_longest_is_forgotten():
    endings = Endings()
    for scraper in range(series.SCRAPERS_MAX + 1):
        scrape(endings, scraper, 0, "a")
    assert scrape(endings, 1, 1) == ['{name="a"}']
    assert scrape(endings, 0, 2) == []
