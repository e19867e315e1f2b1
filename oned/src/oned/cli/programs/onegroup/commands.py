"""Builds ``onegroup``, and adds ``create``, which also grants the members their rights."""

from typing import Any

import click

from oned.base.constants import GROUP_CREATES, GROUP_VIEWS
from oned.cli.command import argument
from oned.cli.programs.onegroup import PROGRAM
from oned.cli.terminal import echo
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError
lazy from oned.cli.client import ApiError
lazy from oned.cli.programs.oneacl.commands import encode_rule
lazy from oned.cli.toolkit.session import Session

CREATED = GROUP_CREATES

onegroup = build(PROGRAM)


@onegroup.command("create")
@argument("group_name", required=False)
@click.option("-n", "--name", metavar="name", help="Name of the group")
@click.option("-u", "--admin_user", metavar="name", help="Make a user who administers the group")
@click.option("-p", "--admin_password", metavar="password", help="That user's password")
@click.option("-d", "--admin_driver", metavar="driver", help="That user's authentication driver")
@click.option(
    "-r",
    "--resources",
    metavar="a+b+c",
    default=CREATED,
    help=f"What members may create ({CREATED})",
)
@connected
def create(
    session: Session,
    *,
    group_name: str | None,
    name: str | None,
    admin_user: str | None,
    admin_password: str | None,
    admin_driver: str | None,
    resources: str,
) -> None:
    """Create a group.

    Its members may create resources, and have the views of Sunstone for users:
        onegroup create web
        onegroup create web -r TEMPLATE+VM -u ann -p her-password
    """
    name = group_name or name
    if not name:
        raise CommandError("A name is needed: onegroup create NAME")
    if admin_user and not admin_password:
        raise CommandError("An administrator needs a password: --admin_password")
    if resources := resources.strip():
        encode_rule(f"@0 {resources}/* CREATE *")
    created = [("group", int(session.call("one.group.allocate", name)))]
    group = created[0][1]
    try:
        if resources:
            session.call("one.acl.addrule", *encode_rule(f"@{group} {resources}/* CREATE *"))
        if admin_user:
            account: list[Any] = [admin_user, admin_password, admin_driver or "core", [group]]
            user = session.call("one.user.allocate", *account)
            created.append(("user", int(user)))
            session.call("one.group.addadmin", group, user)
        session.call("one.group.update", group, GROUP_VIEWS, 1)
    except ApiError:
        # Roll back, or the partial group would block the next attempt. Its rule is deleted with it.
        for noun, number in reversed(created):
            session.call(f"one.{noun}.delete", number)
        raise
    echo(f"ID: {group}")
