"""The packages' man pages."""

import gzip
import shutil
import subprocess
import tomllib

import pytest

from tools.artifacts import man_pages
from tools.commands import ROOT


def test_a_page_has_topics_examples_options_and_nested_commands(tmp_path):
    man_pages.install(tmp_path, ["oned", "oneacct"])
    assert (tmp_path / "man1/oneacct.1.gz").exists()
    page = gzip.decompress((tmp_path / "man8/oned.8.gz").read_bytes()).decode()
    assert page.index(".SS Everyday commands") < page.index(r"\fBoned pki rotate\fR")
    assert r"Example: \fBoned demo \-\-examples\fR" in page
    assert r"\fB\-\-force\fR" in page


@pytest.mark.integration
@pytest.mark.skipif(not shutil.which("groff"), reason="needs groff")
def test_groff_formats_the_page_of_every_program_without_a_warning():
    for name in tomllib.loads((ROOT / "oned/pyproject.toml").read_text())["project"]["scripts"]:
        command = ["groff", "-man", "-Tutf8", "-ww", "-z"]
        done = subprocess.run(
            command, input=man_pages.page(name), capture_output=True, text=True, check=True
        )
        assert done.stderr == "", name
