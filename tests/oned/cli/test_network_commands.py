"""``onevntemplate``, ``onevnet`` and ``onevdc`` as they are typed."""

import re

from tests.oned.api.conftest import config, database, server, sources, typed

__all__ = ["config", "database", "server", "sources", "typed"]  # fixtures


async def output(typed, line):
    code, out, err = await typed(*line.split())
    assert (code, err) == (0, "")
    return out


async def test_from_a_template_to_a_reservation(typed, tmp_path):
    (tmp_path / "net").write_text("NAME=t\nVN_MAD=bridge")
    for line, expected in (
        (f"onevntemplate create {tmp_path}/net", "ID: 0\n"),
        ("onevntemplate instantiate t --name n%i -m 2 -6 fd00::1/64", "VN ID: 0\nVN ID: 1\n"),
        ("onevnet addar n0 -i 10.0.0.1 -g 2001:db8:: -s 9", ""),
        ("onevnet addar n0 -i 10.0.1.1 -s 1 --shared", ""),
        ("onevnet hold n0 fd00::1", ""),
        ("onevnet reserve n0 -n mine -s 2", "ID: 2\n"),
        ("onevnet reserve n0 mine -s 1 -a 1 -i 10.0.0.5", "ID: 2\n"),
        ("onevnet free mine 0", ""),
    ):
        assert await output(typed, line) == expected
    shown = await output(typed, "onevnet show n0 --show-ar")
    assert re.findall(r"N:2 .* (\S+)\n", shown) == ["2001:db8::aff:fe00:5"]
    assert 'SHARED="YES"' in shown
    assert 'VN_MAD="bridge"' in await output(typed, "onevntemplate show t")


async def test_a_vdc_is_filled_and_listed(typed):
    for line in ("create a", "addgroup a users", "addhost a 0 ALL", "adddatastore a 0 files"):
        await output(typed, f"onevdc {line}")
    listed = await output(typed, "onevdc list --csv --no-header")
    assert sorted(listed.split()) == ["0,default,1,ALL,0,0,0", "100,a,1,0,ALL,0,1"]
    assert re.search(r"HOST\s+0 +ALL", await output(typed, "onevdc show a"))
