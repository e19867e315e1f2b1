"""The console serves the manual's attachments, and no other file."""

import pytest


async def test_a_picture_and_an_example_need_no_login(serve):
    browser = await serve()
    picture = await browser.send("GET", "manual?file=docs/images/failover.svg")
    assert (picture.status, picture.content_type) == (200, "image/svg+xml")
    assert "default-src 'none'" in picture.headers["Content-Security-Policy"]
    example = await browser.send("GET", "manual?file=examples/pyone/list_vms.py")
    assert (example.status, example.content_type) == (200, "text/plain")


@pytest.mark.parametrize("parameter", ["file", "page"])
async def test_other_names_are_not_found(serve, parameter):
    browser = await serve()
    for name in ("", "pyproject.toml", "examples/../pyproject.toml", "docs/development/tests.md"):
        assert (await browser.send("GET", f"manual?{parameter}={name}")).status == 404
    wrong_kind = {"file": "examples/cloud", "page": "docs/images/console.png"}[parameter]
    assert (await browser.send("GET", f"manual?{parameter}={wrong_kind}")).status == 404
