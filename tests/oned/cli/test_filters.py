"""``--filter`` compares a column's value, and a repeated list option adds up."""

import time

import pytest
from lxml import etree

from oned.cli.declare.values import Measure
from oned.cli.programs import oneacct, onedatastore, onehost, oneimage, oneuser, onevdc, onevm
from oned.cli.programs.oneshowback import PROGRAM as SHOWBACK
from oned.cli.programs.oneshowback import TOTAL_COLUMNS
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.tables import ListOptions, Table
from tests.oned.api.conftest import config, database, server, sources, typed

__all__ = ["config", "database", "server", "sources", "typed"]  # fixtures

MEMORY = (onevm, "<TEMPLATE><MEMORY>{}</MEMORY></TEMPLATE>", "512 1000 1024 2048 10240")
NAMES = (onevm, "<NAME>{}</NAME>", "007 7 1000 1e3 nan web")
OWNERS = (onevm, "<UID>{0}</UID><UNAME>u{0}</UNAME>", "3 10")
AGES = (onevm, "<STIME>100</STIME><ETIME>{}</ETIME>", "160 4030 864100")
IMAGES = (oneimage, "<SIZE>{}</SIZE>", "900 2048 2969")
TRAFFIC = (oneacct, "<VM><MONITORING><NETRX>{}</NETRX></MONITORING></VM>", "500 2048 3000000")
HOSTS = (
    onehost,
    "<HOST_SHARE><MAX_MEM>4194304</MAX_MEM><MEM_USAGE>{}</MEM_USAGE></HOST_SHARE>",
    "0 524288 3145728",
)
FREE = (onedatastore, "<TOTAL_MB>{}</TOTAL_MB><FREE_MB>90</FREE_MB>", "0 90 1001")
QUOTAS = (
    oneuser,
    "<VM_QUOTA><VM><MEMORY>4096</MEMORY><MEMORY_USED>{}</MEMORY_USED></VM></VM_QUOTA>",
    "512 3072",
)
VDCS = (onevdc, "<HOSTS><HOST><HOST_ID>{}</HOST_ID></HOST></HOSTS>", "-10 4")


def matching(objects, condition, **options):
    program, form, values = objects
    rows = {etree.fromstring(f"<A>{form.format(it)}</A>"): it for it in values.split()}
    table = Table(program.PROGRAM.columns)
    found = table.filtered(list(rows), ListOptions(filters=[condition], **options))
    return " ".join(rows[row] for row in found)


@pytest.mark.parametrize(
    ("objects", "condition", "expected"),
    [
        (MEMORY, "MEM>1G", "2048 10240"),
        (MEMORY, "MEM<600M", "512"),
        (MEMORY, "MEM>1000", "1024 2048 10240"),
        (MEMORY, "MEM=1g", "1024"),
        (MEMORY, "mem != 1 GiB", "512 1000 2048 10240"),
        (MEMORY, "MEM~G", "2048 10240"),
        (IMAGES, "SIZE>2G", "2969"),
        (IMAGES, "SIZE=2.9G", "2969"),
        (TRAFFIC, "NETRX>=2K", "2048 3000000"),
        (NAMES, "NAME=007", "007"),
        (NAMES, "NAME=1000", "1000"),
        (NAMES, "NAME=nan", "nan"),
        (NAMES, "NAME>o", "web"),
        (OWNERS, "USER=3", ""),
        (AGES, "TIME>2d", "864100"),
        (AGES, "TIME<=1h", "160"),
        (AGES, "TIME=0d 01h05m", "4030"),
        (HOSTS, "ALLOCATED_MEM>1G", "3145728"),
        (HOSTS, "ALLOCATED_MEM<50%", "0 524288"),
        (HOSTS, "ALLOCATED_MEM=12%", "524288"),
        (HOSTS, "ALLOCATED_MEM=3G / 4G (75%)", "3145728"),
        (HOSTS, "AMEM>=3.5G", "0 524288"),
        (FREE, "AVAIL<20%", "1001"),
        (FREE, "AVAIL=9", "1001"),
        (FREE, "AVAIL=-", "0"),
        (QUOTAS, "MEMORY>1G", "3072"),
        (QUOTAS, "MEMORY<50%", "512"),
        (VDCS, "HOSTS>5", "-10"),
        (VDCS, "HOSTS=ALL", "-10"),
    ],
)
def test_values_are_compared(objects, condition, expected):
    assert matching(objects, condition) == expected


def test_filters_follow_the_form_of_the_cells():
    assert matching(MEMORY, "MEM>1000", kilobytes=True) == "1024 2048 10240"
    assert matching(MEMORY, "MEM~24", kilobytes=True) == "1024 10240"
    assert matching(OWNERS, "USER=3", numeric=True) == "3"
    assert matching(OWNERS, "USER>4", numeric=True) == "10"
    assert matching(OWNERS, "USER=u3", numeric=True) == "3"


def test_times_are_ordered_across_years():
    year = time.localtime().tm_year
    december, january = (
        str(int(time.mktime((*day, 12, 30, 5, 0, 0, -1))))
        for day in ((year - 1, 12, 31), (year, 1, 2))
    )
    records = (oneacct, "<ETIME>{}</ETIME>", f"0 {december} {january}")
    for condition in (">01/01", ">01/02", "=01/02", "=01/02 12:30:05", f"={year}-01-02 12:30"):
        assert matching(records, f"END_TIME{condition}") == january
    assert matching(records, f"END_TIME<{year}-01-01") == december
    assert matching(records, "END_TIME=-") == "0"


@pytest.mark.parametrize(
    ("program", "condition", "cause"),
    [
        (onevm, "MEM>lots", "MEM is compared with a size"),
        (onevm, "MEM=50%", "MEM is compared with a size"),
        (onevm, "MEM>", "MEM is compared with a size"),
        (onevm, "ID!=nan", "ID is compared with a number"),
        (onevm, "CPU>1G", "CPU is compared with a number"),
        (onevm, "TIME>5", "TIME is compared with a duration"),
        (onevm, "TIME>1d and", "TIME is compared with a duration"),
        (onevm, "USER>3", "USER is text"),
        (onevm, "IP<10.0.0.9", "IP is text"),
        (oneimage, "REGTIME>13/45", "REGTIME is compared with a time"),
        (onehost, "ALLOCATED_CPU>1G", "a number or a percentage"),
    ],
)
def test_an_impossible_comparison_is_an_error_even_without_rows(program, condition, cause):
    with pytest.raises(CommandError, match=cause):
        matching((program, "", ""), condition)


def test_a_cost_report_has_text_only_in_its_names():
    for column in (*SHOWBACK.columns, *TOTAL_COLUMNS):
        assert isinstance(column.value, Measure) != column.name.endswith("NAME"), column.name


async def test_a_repeated_list_is_extended(typed):
    for name, memory in (("web", "512"), ("web", "2g"), ("db", "2g")):
        await typed("onevm", "create", "--name", name, "--cpu", "1", "--memory", memory, "--hold")
    line = "list --csv --no-header -l ID -l MEM -f NAME=web --filt MEM>1G"
    assert (await typed("onevm", *line.split()))[1] == "1,2G\n"
    line = "create --dry --cpu 1 --memory 1 --nic a --nic a --nic b"
    assert (await typed("onevm", *line.split()))[1].count("NETWORK") == 3


def test_a_flags_condition_is_no_alternative():
    options = {"any_filter": True, "required": ["MEM>1G"]}
    assert matching(MEMORY, "MEM<5G", **options) == "2048"


async def test_the_last_value_of_a_single_option_wins(typed):
    line = "create --dry --cpu 1 --memory 100 --memory 200"
    assert "MEMORY=200" in (await typed("onevm", *line.split()))[1].replace('"', "")
