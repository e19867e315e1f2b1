"""Declares a resource's command-line program: its columns, sections and commands."""

from collections.abc import Callable, Iterable
from enum import Enum
from typing import TYPE_CHECKING, Any, NamedTuple

from oned.cli.declare.parameters import (
    Argument,
    Flag,
    Option,
    Parameter,
    Scalar,
    TemplateFile,
    Typed,
)
from oned.cli.declare.values import Value, figure, numbered, size, text

if TYPE_CHECKING:
    from lxml.etree import _Element


class Column(NamedTuple):
    """One column of a table.

    Attributes:
        name: as written with ``--list``; the header shows as much of it as fits.
        description: for ``--describe``.
        size: width in characters.
        value: the text for one row. Unless it is a ``Measure``, ``--filter`` compares that text.
        left: whether it is aligned to the left.
        adjusts: whether it becomes wider than ``size`` when its content is.
        expands: whether it takes what is left of the terminal's width.
        extra: shown only when it is asked for.
        numeric: the element with the ID that it shows with ``--numeric``.
        unitless: what it shows with ``--kilobytes``.
        alias: another name that options accept.
        symbolic: it holds symbols such as ``@1`` and no text of users, so CSV leaves it as it is.
        on_server: turns a shown value into the server's list filter for it: a name and a value.
            It raises ``ValueError`` if there is none.
    """

    name: str
    description: str
    size: int
    value: Callable[[Any], str]
    left: bool = False
    adjusts: bool = False
    expands: bool = False
    extra: bool = False
    numeric: str = ""
    unitless: Value | None = None
    alias: str = ""
    symbolic: bool = False
    on_server: Callable[[str], tuple[str, str | int]] | None = None


def by_text(tag: str) -> Callable[[str], tuple[str, str]]:
    """Return the ``Column.on_server`` of a column that shows the text of the element ``tag``."""

    def on_server(shown: str) -> tuple[str, str]:
        if not shown:
            raise ValueError("the server cannot find the objects that lack an element")
        return tag, shown

    return on_server


def type_column(description: str, words: str) -> Column:
    """Return the column TYPE, which shows that element's number as one of the ``words``."""
    return Column(
        "TYPE",
        description,
        4,
        numbered("TYPE", words),
        left=True,
        on_server=lambda shown: ("TYPE", words.split().index(shown)),
    )


def identity(size: int = 4) -> Column:
    """Return the ID column, at least ``size`` characters wide."""
    return Column("ID", "Id", size, figure("ID"), adjusts=True)


def name(size: int = 15) -> Column:
    """Return the NAME column, which grows beyond ``size`` to fill the terminal."""
    return Column(
        "NAME", "Name", size, text("NAME"), left=True, expands=True, on_server=by_text("NAME")
    )


def amount(title: str, description: str, path: str, unit: str) -> Column:
    """Return a column for the memory or disk size at ``path``, which the API gives in ``unit``."""
    return Column(title, description, 7, size(path, unit), unitless=text(path))


class Section(NamedTuple):
    """One part of what ``show`` prints: facts, then a table, then a template.

    Attributes:
        title: ``{ID}`` in it stands for the text of that element.
        facts: names and values, one a line; those whose value is None are left out.
        width: of the facts' names.
        rows: path of the elements that the table shows, or a function that returns them.
        columns: of the table.
        template: path of the element that is shown as a template.
        beside: a resource whose list is put into the object, for facts or columns that need it.
        beside_by: an element of its objects, and the XPath of the values that it may have.
        optional: left out when ``rows`` finds nothing.
        apart: how many empty lines are before it.
        each: path of elements; the section is repeated for each, and is about that element.
        method: full name of a method whose answer the section is about, instead of the object.
        arguments: what that method gets after the object's ID.
        when: the method is called only for objects that pass this test.
        lists_vms: ``rows`` are ids of VMs, and the table is that of ``onevm list``.
        keeps_header: that table is printed even without VMs.
        padding: width of the facts' values. It is OpenNebula's, since scripts compare them.
        hidden: attributes of the template that only ``--all`` shows.
        flag: the section is shown only with this option.
        text: free text, which follows the rest.
    """

    title: str
    facts: tuple[tuple[str, Callable[[_Element], str | None]], ...] = ()
    width: int = 0
    rows: str | Callable[[_Element], Iterable[_Element]] = ""
    columns: tuple[Column, ...] = ()
    template: str = ""
    beside: str = ""
    beside_by: tuple[str, str] = ("ID", "ID")
    optional: bool = False
    apart: int = 1
    each: str = ""
    method: str = ""
    arguments: tuple[bool, ...] = ()
    lists_vms: bool = False
    padding: int = 20
    hidden: tuple[str, ...] = ()
    flag: Flag | None = None
    keeps_header: bool = True
    when: Callable[[_Element], bool] | None = None
    text: Value | None = None


def id_list(title: str, path: str) -> Section:
    """Return a section that lists the IDs at the XML path ``path``, one on each line."""
    return Section("", rows=path, columns=(Column(title, "", 15, text("."), left=True),))


class On(Enum):
    """The first argument of a command."""

    EACH = "a list of objects"
    ONE = "an object"
    NEW = "nothing: it makes one, and prints its id"


class Member(NamedTuple):
    """A parameter that names a part of the command's object, by ID or by name.

    ``xpath`` finds its ID, with ``$word`` for the name and a variable for each other argument.
    """

    parameter: str
    xpath: str


class Command(NamedTuple):
    """A command that calls a method, once for each object that it is given.

    Attributes:
        name: of the command.
        description: for ``--help``; ``{one}`` becomes "a host", and ``{plural}`` "hosts".
        done: the message that ``-v`` prints for each object.
        on: whether the first argument names one object, several, or is absent.
        method: after ``one.<noun>.``; the command's name unless given.
        parameters: of the method after the id: typed ones, and constants.
        prints: the label of the id that the method answers, if it is printed.
        repeats: it has ``--multiple``.
        schedules: it has ``--schedule``. Its name, or the parameter of ``action``, is the ACTION.
        later: OpenNebula's options that are not supported yet.
    """

    name: str
    description: str
    done: str = ""
    on: On = On.EACH
    method: str = ""
    parameters: tuple[Parameter, ...] = ()
    prints: str = ""
    repeats: bool = False
    later: tuple[str, ...] = ()
    schedules: bool = False
    member: Member | None = None


class Edit(NamedTuple):
    """A command that gives a method a text: a file, what is piped in, or what the user edits.

    Attributes:
        name: of the command.
        description: for ``--help``.
        shown: paths of the elements whose content the editor begins with.
        help: comment above them.
        on: the objects; None when it is about all of them.
        info: method that has the elements; ``info`` of the resource unless given.
        method: full name of the method; the command's name after ``one.<noun>.`` unless given.
        appends: it has ``--append``, and passes it to the method.
        shows_vectors: ``shown`` names vectors, not the templates that hold them.
        part: a number that follows the id, also for the method. It fills ``{}`` in ``shown``.
    """

    name: str
    description: str
    shown: tuple[str, ...] = ()
    help: str = ""
    on: On | None = On.ONE
    info: str = ""
    method: str = ""
    appends: bool = False
    shows_vectors: bool = False
    part: str = ""


CREATE = Command(
    "create", "Create {one}.", on=On.NEW, method="allocate", parameters=(Argument("name"),)
)
DELETE = Command("delete", "Delete {plural}.", "deleted")
RENAME = Command("rename", "Rename {one}.", "renamed", On.ONE, parameters=(Argument("name"),))
UPDATE = Edit("update", "Change the template of {one}.", ("TEMPLATE",), appends=True)
CLUSTER = Option("-c", "--cluster", "id|name", "Its cluster", of="cluster", default=-1)
ENABLE = Command("enable", "Enable {plural}.", "enabled", parameters=(True,))
DISABLE = Command("disable", "Disable {plural}.", "disabled", method="enable", parameters=(False,))


def create(template: TemplateFile, *parameters: Parameter) -> Command:
    """Declare a ``create`` command that passes a template, then ``parameters``, to ``allocate``."""
    sources = "a file, a pipe or the options" if template.parts else "a file or a pipe"
    description = f"Create {{one}} from {sources}."
    return CREATE._replace(description=description, parameters=(template, *parameters))


class Program(NamedTuple):
    """The command line of a resource.

    Attributes:
        noun: in its name, ``onehost``, and in the methods', ``one.host.info``.
        plural: in texts.
        columns: of ``list``.
        sections: of ``show``, which exists only if there are any.
        commands: the commands besides these two.
        own: the id that ``show`` asks for without an argument; None when it needs one.
        lists: elements of which there may be several, so that ``-j`` has a list in any case:
            ``SERVER`` or ``GROUPS/ID``.
        pool: method that lists all.
        has_top: has ``top``, which repeats the list.
        api: the noun in the methods' names, if it differs: ``vn``.
        root: its XML element, if that is not the noun.
        pool_parameters: of the method that lists.
        extended_pool: the method of ``list --extended``.
        extended_columns: the columns that need that method.
        info_parameters: of ``info``, between the id and ``decrypt``.
        beside: a resource whose list is put into this one's, for columns that need it.
        device: the vector and the attribute by which VM templates use one; it has ``orphans``.
        filters: options of ``list`` that each stand for a ``--filter``, which is their value.
        later: commands of OpenNebula that are reported as unsupported unless it has them.
    """

    noun: str
    plural: str
    columns: tuple[Column, ...]
    sections: tuple[Section, ...] = ()
    commands: tuple[Command | Edit, ...] = ()
    own: int | None = None
    lists: tuple[str, ...] = ()
    pool: str = ""
    has_top: bool = False
    api: str = ""
    root: str = ""
    pool_parameters: tuple[Typed | Scalar, ...] = ()
    extended_pool: str = ""
    extended_columns: tuple[str, ...] = ()
    info_parameters: tuple[Flag, ...] = ()
    beside: str = ""
    device: tuple[str, str] | None = None
    filters: tuple[Flag, ...] = ()
    later: tuple[str, ...] = ()

    def describe(self, description: str) -> str:
        """Fill ``{one}`` and ``{plural}`` in a help text, for example with "a host" and "hosts"."""
        article = "an" if self.plural[0] in "aeioAEIO" else "a"
        one = f"{article} {self.plural.removesuffix('s')}"
        return description.format(one=one, plural=self.plural)
