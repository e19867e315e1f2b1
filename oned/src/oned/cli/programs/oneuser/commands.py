"""Builds ``oneuser``, and adds the commands about passwords, keys and the umask.

Those about login tokens are in ``tokens``.
"""

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any
from urllib.parse import quote
lazy import base64
lazy import hashlib

import click
lazy from cryptography.exceptions import UnsupportedAlgorithm
lazy from cryptography.hazmat.primitives import serialization
lazy from lxml.etree import _Element

from oned.base import textfiles
from oned.cli.command import argument
from oned.cli.declare.parameters import template_text
from oned.cli.programs.oneuser import PROGRAM, tokens
from oned.cli.terminal import echo, has_terminal, read_stdin
from oned.cli.toolkit.builder import build
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import GROUP, USER, CommandError
from oned.cli.toolkit.tables import ListOptions, Table
lazy from oned.agent.pem import key_fault
lazy from oned.cli.toolkit.documents import print_document, shown_as_template
lazy from oned.cli.toolkit.session import Session
lazy from oned.model.accounts import passwords

CORE = "core"

oneuser = build(PROGRAM)
for _command in tokens.COMMANDS:
    oneuser.add_command(_command)


def _password_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options ``--sha256``, ``--driver`` and ``--read-file`` to a command."""
    for option in (
        click.option("--sha256", is_flag=True, help="Hash the password with SHA-256 first"),
        click.option("--driver", metavar="driver", help="Driver that authenticates this user"),
        click.option("-r", "--read-file", is_flag=True, help="Read the password from a file"),
    ):
        function = option(function)
    return function


@oneuser.command("create")
@argument("username")
@argument("password", required=False)
@_password_options
@click.option("--group", metavar="id,…", help="Groups, the first of which is the primary one")
@connected
def create(
    session: Session,
    *,
    username: str,
    password: str | None,
    read_file: bool,
    driver: str | None,
    sha256: bool,
    group: str | None,
) -> None:
    """Create a user.

    Without a password it is asked for, or read from a pipe if there is no terminal:
        oneuser create my_user my_password
        oneuser create my_user -r /tmp/my_password
        oneuser create my_user my_password --group users,102
    """
    secret = _password(session, password, read_file=read_file, sha256=sha256)
    parameters: list[Any] = [username, secret, driver or CORE]
    if group:
        parameters.append(session.identify_all(GROUP, group))
    echo(f"ID: {session.call('one.user.allocate', *parameters)}")


@oneuser.command("passwd")
@argument("userid")
@argument("password", required=False)
@_password_options
@connected
def passwd(
    session: Session,
    *,
    userid: str,
    password: str | None,
    read_file: bool,
    driver: str | None,
    sha256: bool,
) -> None:
    """Change a user's password; without one it is asked for."""
    del driver  # accepted as in OpenNebula, and ignored
    number = session.identify(USER, userid)
    secret = _password(session, password, read_file=read_file, sha256=sha256)
    session.act(
        USER, number, "Password changed", lambda user: session.call("one.user.passwd", user, secret)
    )


@oneuser.command("chauth")
@argument("userid")
@argument("auth", required=False)
@argument("password", required=False)
@_password_options
@connected
def chauth(
    session: Session,
    *,
    userid: str,
    auth: str | None,
    password: str | None,
    read_file: bool,
    driver: str | None,
    sha256: bool,
) -> None:
    """Change the driver that authenticates a user, and the password if one is given."""
    name = driver or auth
    if not name:
        raise CommandError("An Auth driver should be specified")
    has_password = password is not None
    secret = (
        _password(session, password, read_file=read_file, sha256=sha256) if has_password else ""
    )
    session.act(
        USER,
        session.identify(USER, userid),
        "Auth driver and password changed",
        lambda user: session.call("one.user.chauth", user, name, secret),
    )


@oneuser.command("umask")
@argument("identities", metavar="range|userid_list")
@argument("mask", required=False)
@connected
def umask(session: Session, identities: str, mask: str | None) -> None:
    """Change users' umask, which restricts the permissions of new objects.

    Three octal digits, for owner, group and others. Without them, the default applies again:
        oneuser umask ann 137
    """

    def change(user: int) -> None:
        """Set UMASK in the user's template, or remove it if no mask was given."""
        # Without a mask, it is emptied first: the server keeps a strict one that is only omitted.
        session.call("one.user.update", user, template_text(("UMASK", mask or "")), 1)
        if mask:
            return
        account = session.document("one.user.info", user)
        session.call("one.user.update", user, shown_as_template(account, "TEMPLATE", ["UMASK"]), 0)

    session.act(USER, session.identify_all(USER, identities), "umask changed", change)


@oneuser.command("encode")
@argument("username")
@argument("password", required=False)
@connected
def encode(_session: Session, username: str, password: str | None) -> None:
    """Print a name and password with special characters escaped. Only LDAP names need that."""
    echo(":".join(_escape([username, *([password] if password else [])])))


def _escape(words: Iterable[str]) -> list[str]:
    """Percent-encode the special characters in each word."""
    return [quote(word, safe="-_.!~*'();/?:@&=+$,[]") for word in words]


@oneuser.command("key")
@click.option("-k", "--key", metavar="file", help="Private key; ~/.ssh/id_rsa unless given")
@connected
def key(_session: Session, key: str | None) -> None:
    """Print the public key of a private SSH key: the password of users with the driver ssh."""
    path = Path(key) if key else Path("~/.ssh/id_rsa").expanduser()
    try:
        content = textfiles.read_text(path).encode()
    except OSError as error:
        raise CommandError(f"Cannot read {path}: {error.strerror}") from None
    is_openssh = b"BEGIN OPENSSH" in content
    load = serialization.load_ssh_private_key if is_openssh else serialization.load_pem_private_key
    try:
        public = load(content, None).public_key()
    except ValueError, TypeError, UnsupportedAlgorithm:
        raise CommandError(
            f"{path} is no private key that can be used: it {key_fault(path)}"
        ) from None
    der = public.public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    echo(base64.b64encode(der).decode())


@oneuser.command("passwdsearch")
@argument("driver")
@argument("password")
@click.option("--csv", "as_csv", is_flag=True, help="Write the table in CSV format")
@click.option("-x", "--xml", "as_xml", is_flag=True, help="Show the users in XML format")
@connected
def passwdsearch(
    session: Session, *, driver: str, password: str, as_csv: bool, as_xml: bool
) -> None:
    """List the users of a driver who have this password, as it is stored.

    A SHA-256 also finds salted hashes, which takes up to 0.1 s for each user.
    """
    pool = session.pool(USER)
    for user in pool.findall("USER"):
        if user.findtext("AUTH_DRIVER") != driver or not _has_password(user, password):
            pool.remove(user)
    if as_xml:
        print_document(pool, "xml")
        return
    options = ListOptions(columns=("ID", "NAME", "AUTH", "PASSWORD"), csv=as_csv)
    echo(Table(PROGRAM.columns).render(pool.findall("USER"), options))


def _has_password(user: _Element, wanted: str) -> bool:
    """Return True if the user's PASSWORD is ``wanted``, or a salted hash of that digest."""
    stored = user.findtext("PASSWORD") or ""
    if passwords.is_slow_hash(stored) and passwords.is_digest(wanted):
        return passwords.HashInput.salted_like(wanted, stored).compute() == stored
    return stored == wanted


def _password(session: Session, given: str | None, *, read_file: bool, sha256: bool) -> str:
    """Return the password ``given``, or with ``read_file`` the one in the file of that name.

    If ``given`` is None, prompt for it or read a pipe. With ``sha256``, return its hash instead.
    """
    if given is None and not has_terminal() and (piped := _lines(read_stdin())):
        # Scripts that answer the prompt send the password twice.
        if len(set(piped)) > 1:
            raise CommandError("Standard input has different lines; expected one password.")
        secret = piped[0]
    elif given is None:
        secret = click.prompt("Password", hide_input=True, confirmation_prompt=True, err=True)
    elif read_file:
        try:
            lines = _lines(textfiles.read_text(Path(given)))
        except FileNotFoundError:
            raise CommandError(f"Cannot read file: {given}") from None
        except OSError as error:
            raise CommandError(f"Cannot read file: {given}: {error.strerror}") from None
        if not lines:
            raise CommandError(f"Cannot read file: {given} is empty")
        secret = lines[0]
    else:
        secret = given
    if sha256:
        _check_length(session, secret)
        return hashlib.sha256(secret.encode()).hexdigest()
    return str(secret)


def _check_length(session: Session, password: str) -> None:
    """Refuse a password below the zone's minimum length, which a server cannot tell from a hash."""
    minimum = session.document("one.system.config").findtext("MIN_PASSWORD_LENGTH") or ""
    if minimum.isdecimal() and len(password) < int(minimum):
        raise CommandError(f"Invalid password, min length is {minimum} chars")


def _lines(text: str) -> list[str]:
    """Return the non-blank lines of ``text``."""
    return [line for line in text.split("\n") if line.strip()]
