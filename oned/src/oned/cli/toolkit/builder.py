"""Builds a program's click commands from its declaration.

Each ``_add_*`` function registers a command whose callback is the nested function ``command``:

- ``_add_list``: prints all objects. Its ``top`` repeats that until interrupted.
- ``_add_show``: prints one object.
- ``_add_orphans``: prints the IDs of the objects that no VM template uses.
- ``_add_command``: calls or schedules an API method for each object, or creates ``multiple``
  objects. With ``--dry``, it only prints the template.
- ``_add_edit``: sends a template from ``file``, a pipe or the editor to an API method.

In the callbacks, ``typed`` holds the unparsed arguments and options by name, ``identity`` the IDs
or names of the objects, and ``form`` is "xml", "json", "yaml", or None for plain text.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any
lazy import copy

import click
lazy from lxml.etree import _Element

from oned.cli.command import ResourceCommand, ResourceGroup, argument
from oned.cli.declare.parameters import Flag, Placeholder, Scalar, TemplateFile
from oned.cli.declare.program import DELETE, Command, Edit, On, Program
from oned.cli.terminal import echo
from oned.cli.toolkit import inputs, layouts
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import ZONE, Resource, document_options, edited
from oned.cli.toolkit.tables import ListOptions, Table, list_options
from oned.cli.toolkit.zone_argument import always, zone_argument
lazy from oned.cli.declare import scheduling, vm_methods
lazy from oned.cli.toolkit import documents
lazy from oned.cli.toolkit.documents import print_document
lazy from oned.cli.toolkit.sections import print_sections
lazy from oned.cli.toolkit.session import Session
lazy from oned.cli.toolkit.wait_options import waitable

PREFIX = "one"
TOP_SECONDS = 1.0

_ALL = Flag("", "--all", "Show the whole template")
_DECRYPT = Flag("", "--decrypt", "Show encrypted attributes in clear")
_EXTENDED = Flag("-e", "--extended", "Ask for the whole objects, for -x, -j and -y")
_DRY = Flag("", "--dry", "Print the template and change nothing")
_FILTER_HELP = "Filter: a (all), m (mine), g (my groups), G (my primary group), or a user"

type Prepare = "Callable[[Session, list[_Element]], None]"
"""Adds to objects the data that their columns and sections need, but the API does not return."""


def _nothing(_session: Session, _objects: list[_Element]) -> None:
    """Leave the objects unchanged. This is the default ``Prepare`` function."""
    return


def build(
    program: Program, *, in_list: Prepare = _nothing, in_show: Prepare = _nothing
) -> ResourceGroup:
    """Return a click group with ``list`` and the other commands that ``program`` declares.

    ``in_list`` and ``in_show`` may add data to the objects' XML before ``list`` and ``show`` print
    it.
    """
    group = ResourceGroup(
        name=f"{PREFIX}{program.noun}", help=f"Manage OpenNebula {program.plural}."
    )
    group.later = program.later
    _add_list(group, program, in_list)
    if program.device:
        _add_orphans(group, program, *program.device)
    if program.sections:
        _add_show(group, program, in_show)
    for command in program.commands:
        if isinstance(command, Command):
            group.commands.defer(command.name, partial(_add_command, group, program, command))
        else:
            group.commands.defer(command.name, partial(_add_edit, group, program, command))
    return group


def _add_list(group: click.Group, program: Program, prepare: Prepare) -> None:
    """Add the ``list`` command to ``group``, and ``top`` if the program has it."""
    resource = Resource(program.noun)
    table = Table(program.columns)

    extended = [_EXTENDED] if program.extended_pool else []
    takes = inputs.takes(*program.pool_parameters, *program.filters, *extended)

    def command(
        session: Session, options: ListOptions, form: str | None, typed: inputs.Words
    ) -> None:
        chosen = (str(flag.value) for flag in program.filters if flag.name in typed)
        options = replace(options, required=tuple(chosen))
        user_table = (
            table if form else layouts.read(str(group.name), options.layout, program.columns)
        )
        needs_more = user_table.needed(options).intersection(program.extended_columns)
        method = program.extended_pool if _EXTENDED.name in typed or needs_more else resource.pool
        parameters = inputs.values(session, program.pool_parameters, typed)
        is_searched = bool(parameters) and isinstance(parameters[-1], str) and parameters[-1] != ""
        wanted = {} if is_searched else user_table.on_server(options)
        fetch = partial(session.narrowed, method, parameters, wanted)

        def rows(pool: _Element) -> list[_Element]:
            """Return the objects in ``pool``, after adding to the XML the data that columns
            need.
            """
            if program.beside:
                pool.insert(0, session.pool(Resource(program.beside)))
            objects = pool.findall(resource.word)
            prepare(session, objects)
            return objects

        if form is None:
            user_table.show(lambda: rows(fetch()), options)
            return
        options.refuse_for_documents()
        pool = fetch()
        if options.filters or options.required:
            kept = table.filtered(rows(copy.deepcopy(pool)), options)
            _keep_only(pool, resource.word, {element.findtext("ID") for element in kept})
        print_document(pool, form, lists=(resource.word, *program.lists))

    function = takes(list_options(program.columns)(document_options(command)))
    shown = " ".join(table.default)
    rest = " ".join(column.name for column in program.columns if column.extra)
    about = f"List the {program.plural}.\n\nColumns: {shown}" + (
        f"\nWith --list: {rest}" if rest else ""
    )
    if program.pool_parameters:
        about += f"\n{_FILTER_HELP}"
    _register(group, "list", about, function)
    if program.has_top:

        def top(session: Session, options: ListOptions, typed: inputs.Words) -> None:
            delay = options.delay_seconds or TOP_SECONDS
            command(session, replace(options, delay_seconds=delay), None, typed)

        about = f"List the {program.plural} every second, or after --delay seconds."
        _register(group, "top", about, takes(list_options(program.columns)(top)))


def _keep_only(pool: _Element, word: str, ids: set[str | None]) -> None:
    """Remove the objects whose ID is not in ``ids``, and their QUOTAS, from the XML list ``pool``.

    ``word`` is the objects' tag, such as USER.
    """
    for element in list(pool):
        if element.tag in {word, "QUOTAS"} and element.findtext("ID") not in ids:
            pool.remove(element)


def _add_orphans(group: click.Group, program: Program, vector: str, attribute: str) -> None:
    """Add the ``orphans`` command, which prints the IDs of objects that no VM template uses.

    Templates refer to an object by ``attribute`` within ``vector``, such as IMAGE within DISK.
    """

    def command(session: Session) -> None:
        devices = session.pool(Resource("template")).findall(f"*/TEMPLATE/{vector}")
        ids = {device.findtext(f"{attribute}_ID") for device in devices}
        # Which object a name means depends on the user who instantiates the template. So objects
        # with that name count as used, whatever their owner.
        used = {device.findtext(attribute) for device in devices}
        for element in session.pool(Resource(program.noun)):
            if element.findtext("ID") not in ids and element.findtext("NAME") not in used:
                echo(element.findtext("ID") or "")

    about = f"Print the ids of {program.plural} that no VM template refers to."
    _register(group, "orphans", about, command)


def _add_show(group: click.Group, program: Program, prepare: Prepare) -> None:
    """Add the ``show`` command, which prints one object, to ``group``."""
    resource = Resource(program.noun)

    def command(
        session: Session, identity: str | None, form: str | None, typed: inputs.Words
    ) -> None:
        number = program.own if identity is None else session.identify(resource, identity)
        parameters = inputs.values(session, program.info_parameters, typed)
        if _DECRYPT.name in typed:
            parameters.append(True)
        document = session.document(f"{resource.prefix}.info", int(number or 0), *parameters)
        prepare(session, [document])
        if form:
            print_document(document, form, lists=program.lists)
            return
        sections = [
            section
            for section in program.sections
            if not section.flag or section.flag.name in typed
        ]
        if _ALL.name in typed:
            sections = [section._replace(hidden=()) for section in sections]
        print_sections(session, document, sections)

    is_needed = program.own is None
    takes = argument("identity", metavar=f"{program.noun}id", required=is_needed)
    if resource == ZONE:
        takes = zone_argument("identity", is_harmless=always)
    also = "" if is_needed else ", or your own"
    flags = [_DECRYPT, *program.info_parameters]
    flags += [section.flag for section in program.sections if section.flag]
    if any(section.hidden for section in program.sections):
        flags.append(_ALL)
    function = takes(inputs.takes(*flags)(document_options(command)))
    _register(group, "show", program.describe(f"Show {{one}}{also}."), function)


def _add_command(group: click.Group, program: Program, declared: Command) -> None:
    """Add a command to ``group`` that calls, or schedules, the API method of ``declared``."""
    resource = Resource(program.noun)
    method = f"{resource.prefix}.{declared.method or declared.name}"
    parameters = declared.parameters
    id_at = parameters.index(Placeholder.ID) if Placeholder.ID in parameters else 0
    timing = scheduling.OPTIONS if declared.schedules else ()
    templates = [
        parameter
        for parameter in parameters
        if isinstance(parameter, TemplateFile) and parameter.parts
    ]

    def command(
        session: Session, typed: inputs.Words, identity: str | None = None, multiple: int = 1
    ) -> None:
        if _DRY.name in typed:
            echo(inputs.template(session, templates[0], typed))
            return
        if declared.member and identity is not None:
            typed = inputs.with_member_id(session, resource, identity, declared.member, typed)
        values = inputs.values(session, parameters, typed)
        if identity is None:
            for _ in range(multiple):
                echo(f"ID: {session.call(method, *values)}")
            return

        def call(number: int) -> None:
            """Call the method for the object with this ID, and print the result if so declared."""
            answer = session.call(method, *values[:id_at], number, *values[id_at:])
            if declared.prints:
                echo(f"{declared.prints}: {answer}")

        ids = session.identify_all(resource, identity, many=declared.on is On.EACH)
        if any(option.name in typed for option in timing):
            words = values if declared.method == "action" else [declared.name, *values]
            schedule(session, resource, ids, words, typed)
        else:
            session.act(resource, ids, declared.done, call)

    function = waitable(command) if method in vm_methods.METHODS else command
    function = inputs.takes(*parameters, *timing, *[_DRY] * len(templates))(function)
    if declared.repeats:
        function = inputs.multiple(function)
    function = _takes(declared.name, declared.on, program)(function)
    about = program.describe(declared.description)
    _register(group, declared.name, about, function).later = declared.later


def schedule(
    session: Session, resource: Resource, ids: list[int], words: list[Scalar], typed: inputs.Words
) -> None:
    """Add a scheduled action to each object in ``ids``, at the time that the options give.

    ``words`` are the action's name and arguments. This turns on ``session.verbose``, so that each
    success is printed.
    """
    action, *arguments = words
    (text,) = inputs.values(session, [scheduling.template(str(action), arguments)], typed)
    session.verbose = True
    session.act(
        resource,
        ids,
        f"{action} scheduled",
        lambda oid: session.call(f"{resource.prefix}.schedadd", oid, text),
    )


def _add_edit(group: click.Group, program: Program, declared: Edit) -> None:
    """Add a command to ``group`` that sends a template from a file, a pipe or the editor."""
    resource = Resource(program.noun)
    method = declared.method if "." in declared.method else ""
    method = method or f"{resource.prefix}.{declared.method or declared.name}"

    def command(
        session: Session,
        file: str | None,
        identity: str | None = None,
        *,
        append: bool = False,
        **part: int,
    ) -> None:
        ids = []
        if identity is not None:
            ids = session.identify_all(resource, identity, many=declared.on is On.EACH)

        def current() -> str:
            """Fetch the current attributes as template text, for the editor to start with.

            Return "" with ``--append``, or if the command declares no attributes to show.
            """
            if append or not declared.shown:
                return ""
            document = session.document(declared.info or f"{resource.prefix}.info", *ids)
            show = (
                documents.shown_as_vectors
                if declared.shows_vectors
                else documents.shown_as_template
            )
            paths = (path.format(*part.values()) for path in declared.shown)
            return "\n".join(filter(None, (show(document, path) for path in paths)))

        text = edited(file, current, comment=declared.help)
        flags = (int(append),) if declared.appends else ()
        if declared.on is None:
            session.call(method, text)
            return
        session.act(
            resource,
            ids,
            "modified",
            lambda oid: session.call(method, oid, *part.values(), text, *flags),
        )

    function: Callable[..., Any] = argument("file", required=False)(command)
    if method in vm_methods.METHODS:
        function = waitable(function)
    if declared.part:
        function = argument(declared.part, type=click.IntRange(0, 2**31 - 1))(function)
    if declared.appends:
        function = click.option(
            "-a", "--append", is_flag=True, help="Add to what is there instead of replacing it"
        )(function)
    if declared.on is not None:
        function = _takes(declared.name, declared.on, program)(function)
    about = (
        f"{declared.description}\n\nWithout a file it is read from a pipe, or $EDITOR is opened."
    )
    _register(group, declared.name, program.describe(about), function)


def _takes(name: str, on: On, program: Program) -> Callable[..., Any]:
    """Return a decorator that adds the ``identity`` argument, or nothing for ``On.NEW``."""
    if on is On.NEW:
        return lambda function: function
    listed = f"range|{program.noun}id_list" if on is On.EACH else f"{program.noun}id"
    if program.noun == ZONE.noun and name != DELETE.name:  # No zone can delete itself.
        return zone_argument("identity", metavar=listed)
    return argument("identity", metavar=listed)


def _register(
    group: click.Group, name: str, about: str, function: Callable[..., Any]
) -> ResourceCommand:
    """Add ``function`` to ``group`` with the connection options, and return the new command.

    ``about`` is the command's help text.
    """
    own = list(getattr(function, "__click_params__", ()))
    command: ResourceCommand = click.command(name, ResourceCommand, help=about)(connected(function))
    group.add_command(command)
    # List a command's own options before the common ones.
    command.params.sort(key=lambda parameter: parameter not in own)
    return command
