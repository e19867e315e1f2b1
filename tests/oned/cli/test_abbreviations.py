"""Long options can be abbreviated, and dates can lack their year."""

import time

import click
import pytest

from oned.cli.command import ResourceCommand
from oned.cli.toolkit import reports


@click.command("try", ResourceCommand)
@click.option("--list", "columns")
@click.option("--listconf")
@click.option("--no-header", is_flag=True)
@click.option("--no-pager", is_flag=True)
@click.option("--admin_user")
@click.option("--confirm", "--confirmed-by-me", is_flag=True)
@click.argument("words", nargs=-1)
def command(**given):
    return {name: value for name, value in given.items() if value}


command.later = ("--admin_group", "--expand")


def parse(line):
    return command.main(line.split(), standalone_mode=False)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("--no-h --li=a=b", {"no_header": True, "columns": "a=b"}),
        ("--n-p --listc x", {"no_pager": True, "listconf": "x"}),
        ("--admin-u ann --con", {"admin_user": "ann", "confirm": True}),
        ("--list --no-h --no-h", {"columns": "--no-h", "no_header": True}),
        ("--no-h -- --no-p --no-", {"no_header": True, "words": ("--no-p", "--no-")}),
    ],
)
def test_only_options_are_written_out(line, expected):
    assert parse(line) == expected


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("--no-", "ambiguous: --no-header, --no-pager"),
        ("--admin ann", "ambiguous: --admin_group, --admin_user"),
        ("--exp", "--expand is not supported yet"),
        ("--other", "No such option"),
    ],
)
def test_an_abbreviation_must_mean_one_option(line, said):
    with pytest.raises(click.UsageError, match=said):
        parse(line)


def test_a_date_without_a_year_is_in_this_one():
    year = time.localtime().tm_year
    assert reports.TIME("1/02 10:30") == reports.TIME(f"{year}-01-02 10:30")
