"""The ``oneuser`` commands that create, select and delete login tokens.

A token is used in place of a password. It is saved in a file such as one_auth, from which the other
commands read it. A new token is also printed, and replaces an existing one_auth only with
``--confirm`` or if the user agrees. Asking for a token that lasts 0 seconds deletes all the user's
tokens instead.
"""

import os
import time
from pathlib import Path
from typing import Any
lazy import hashlib
lazy import shlex

import click
lazy from lxml.etree import _Element

from oned.cli.command import ResourceCommand, argument
from oned.cli.confirmation import agrees, confirm_option
from oned.cli.terminal import ask_password, echo, read_stdin
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import GROUP, USER, CommandError
lazy from oned.cli.programs.oneuser.second_factor import log_in_with_code
lazy from oned.cli.toolkit.session import Session

SELF = -1
NO_EGID = -1
NEVER = -1
TOKEN_SECONDS = 36_000
_MASK = "****"
"""Ends a token that the server has abbreviated, because it outlasts the session's own."""


def _as(session: Session, username: str | None, *, from_pipe: bool) -> Session:
    """Return a session as ``username``, or ``session`` itself if there is no name.

    The user's password is prompted for, or with ``from_pipe`` read from standard input.

    Raises:
        CommandError: an ID was given instead of a name.
    """
    if username is None:
        return session
    if username.isdecimal():
        raise CommandError("The argument should be the username, not the ID.")
    return session.of(username, read_stdin().strip() if from_pipe else ask_password())


def _own(session: Session) -> _Element:
    """Fetch the XML of the session's own user."""
    return session.document("one.user.info", SELF)


_stdin_password = click.option(
    "--stdin_password", "from_pipe", is_flag=True, help="Read the user's password from a pipe"
)


def _create_and_save_token(
    session: Session,
    username: str | None,
    *,
    seconds: int,
    group: str | None,
    confirm: bool,
    from_pipe: bool,
    code: str | None,
) -> None:
    caller = _as(session, username, from_pipe=from_pipe)
    if code is not None:
        client = log_in_with_code(caller.client, code)
        caller = Session(lambda: client, verbose=session.verbose)
    name = username or _own(caller).findtext("NAME") or ""
    egid = caller.identify(GROUP, group) if group else NO_EGID
    token = caller.call("one.user.login", name, "", seconds, egid)
    if seconds == 0:
        echo("Tokens deleted.")
        return
    path = Path(os.environ.get("ONE_AUTH") or Path("~/.one/one_auth").expanduser())
    if confirm or not path.exists() or agrees(f"Do you want to overwrite the file {path}?"):
        _write(path, f"{name}:{token}")
    else:
        echo(f"File {path} exists, use --confirm to overwrite.")
    echo(f"Authentication Token is:\n{name}:{token}")


def _creating(name: str) -> ResourceCommand:
    """Build the command that creates a token, under the name ``token-create`` or ``login``."""
    function: Any = _create_and_save_token
    decorators: tuple[Any, ...] = (
        connected,
        _stdin_password,
        click.option(
            "--code", metavar="code", help="Your second factor's code, or a recovery code"
        ),
        confirm_option("Overwrite one_auth without being asked", "--force"),
        click.option("--group", metavar="id|name", help="Group that the token is restricted to"),
        click.option(
            "--time",
            "seconds",
            type=click.IntRange(min=-1),
            default=TOKEN_SECONDS,
            metavar="x",
            help="Seconds for which the token is good (36000); -1 for ever, 0 deletes all tokens",
        ),
        argument("username", required=False),
        click.command(
            name,
            cls=ResourceCommand,
            help="""Create a login token, and save it in one_auth for later commands.

            It is a password: mind who sees it. With a name, that user's password is asked for:
                oneuser token-create --time 3600
                oneuser token-create ann --group web
                oneuser token-create ann --code 123456
            """,
        ),
    )
    for decorate in decorators:
        function = decorate(function)
    command: ResourceCommand = function
    return command


@click.command("token-set", cls=ResourceCommand)
@argument("username", required=False)
@click.option("--token", metavar="token", help="How the token begins")
@click.option("--group", metavar="id|name", help="Of this group, the one that is good for longest")
@click.option("--global", "is_global", is_flag=True, help="The same of those for all groups")
@_stdin_password
@connected
def token_set(
    session: Session,
    username: str | None,
    *,
    token: str | None,
    group: str | None,
    is_global: bool,
    from_pipe: bool,
) -> None:
    """Write a token into a file, and print the line that makes a shell's commands use it.

    For example:
        eval "$(oneuser token-set --token 1d47)"
    """
    if not (token or group or is_global):
        raise CommandError("Which token? --token TOKEN, --group GROUP or --global")
    caller = _as(session, username, from_pipe=from_pipe)
    user = _own(caller)
    egid = None if token else NO_EGID if is_global else caller.identify(GROUP, group or "")
    matches = [
        entry
        for entry in _tokens(user, token or "")
        if not _has_expired(entry) and egid in {None, int(entry.findtext("EGID") or NO_EGID)}
    ]
    if not matches:
        raise CommandError("No valid tokens found.")
    if token and len(matches) > 1:
        raise CommandError(f"More than one token starting with '{token}' found.")
    readable = [entry for entry in matches if not _is_hidden(entry)]
    if not readable:
        raise CommandError(
            "Your token may not read that one. Log in with the password: oneuser token-set"
            f" {user.findtext('NAME')} ..."
        )
    chosen = max(readable, key=_expiration)
    path, content = _file_of(user, chosen)
    _write(path, content)
    echo(f"export ONE_AUTH={shlex.quote(str(path))}; export ONE_EGID={chosen.findtext('EGID')}")


@click.command("token-delete", cls=ResourceCommand)
@argument("username_or_token", metavar="username|token")
@argument("token", required=False)
@_stdin_password
@connected
def token_delete(
    session: Session, username_or_token: str, token: str | None, *, from_pipe: bool
) -> None:
    """Delete a token and its file. The token is identified by a prefix."""
    username, hint = (username_or_token, token) if token else (None, username_or_token)
    caller = _as(session, username, from_pipe=from_pipe)
    user = _own(caller)
    matches = _tokens(user, hint)
    if not matches:
        raise CommandError("No tokens found.")
    if len(matches) > 1:
        raise CommandError(f"More than one token starting with '{hint}' found.")
    caller.call(
        "one.user.login", user.findtext("NAME") or "", matches[0].findtext("TOKEN") or "", 0
    )
    echo("Token removed.")
    path, _ = _file_of(user, matches[0])
    if path.exists():
        path.unlink()
        echo(f"Removing {path}")


@click.command("token-delete-all", cls=ResourceCommand)
@argument("username")
@connected
def token_delete_all(session: Session, username: str) -> None:
    """Delete all tokens of a user. This needs the right to manage that user."""
    if username.isdecimal():
        raise CommandError("The argument should be the username, not the ID.")
    session.act(
        USER,
        session.identify(USER, username),
        "Tokens expired",
        lambda _user: session.call("one.user.login", username, "", 0),
    )


def _tokens(user: _Element, hint: str) -> list[_Element]:
    """Return the user's LOGIN_TOKEN elements whose token starts with ``hint``.

    Of an abbreviated token, only the visible start is compared.
    """
    return [
        token
        for token in user.iterfind("LOGIN_TOKEN")
        if (text := token.findtext("TOKEN") or "").startswith(hint)
        or (text.endswith(_MASK) and hint.startswith(text.removesuffix(_MASK)))
    ]


def _is_hidden(token: _Element) -> bool:
    """Return True if the server has left out the token's text, or abbreviated it."""
    text = token.findtext("TOKEN")
    return not text or text.endswith(_MASK)


def _expiration(token: _Element) -> float:
    """Return the token's expiry in Unix seconds, or infinity if it never expires."""
    seconds = int(token.findtext("EXPIRATION_TIME") or 0)
    return float("inf") if seconds == NEVER else seconds


def _has_expired(token: _Element) -> bool:
    return _expiration(token) <= time.time()


def _file_of(user: _Element, token: _Element) -> tuple[Path, str]:
    """Return the path and the content (``user:token``) for a token's file, without accessing it.

    The path is ``~/.one/<hash>.token``, as with OpenNebula's commands.
    """
    content = f"{user.findtext('NAME')}:{token.findtext('TOKEN')}"
    name = hashlib.md5(content.encode(), usedforsecurity=False).hexdigest()
    return Path(f"~/.one/{name}.token").expanduser(), content


def _write(path: Path, content: str) -> None:
    """Write one line to a file with mode 0600, creating its directory, or raise
    ``CommandError``.
    """
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.touch(mode=0o600)
        path.chmod(0o600)
        path.write_text(f"{content}\n", encoding="utf-8")
    except OSError as error:
        raise CommandError(f"{path} cannot be written: {error.strerror}") from None


COMMANDS = (
    _creating("login"),
    _creating("token-create"),
    token_set,
    token_delete,
    token_delete_all,
)
