"""Decides how a hook's command is started."""

import re
import shlex

from oned.agent.protocol.hooks import Invocation
from oned.config import Config
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources.hooks.model import Hook
from oned.template import types

TIMEOUT = types.Integer(1, 86400)
DEFAULT_TIMEOUT_SECONDS = 3600

_SCRIPT = re.compile(r"(\./)?\w[\w.+@-]*(/\w[\w.+@-]*)*")


def build(hook: Hook, arguments: str, config: Config) -> Invocation:
    """Return the program, arguments, input and timeout for one run of a hook. Nothing is run.

    The event's ``arguments`` go on the command line, or to standard input with ARGUMENTS_STDIN.

    Raises:
        Failure: COMMAND is neither an absolute path nor a script's name. On Kubernetes, a local
            hook must name a script, and its arguments must be quoted correctly.
    """
    template = hook.template
    program, *rest = template.get("COMMAND").split(maxsplit=1)
    uses_stdin = checks.is_yes(template, "ARGUMENTS_STDIN")
    words = " ".join(rest if uses_stdin else [*rest, arguments]).strip()
    is_script = _SCRIPT.fullmatch(program) is not None
    if is_in_pod(config) and not hook.is_remote:
        if not is_script:
            raise internal_error(
                "On Kubernetes, COMMAND must name a script in the ConfigMap of"
                " spec.hooks.configMapRef"
            )
        try:
            words = shlex.join(
                shlex.split(words) if re.search(r"['\"\\]", words) else words.split()
            )
        except ValueError as error:
            raise internal_error(f"Cannot split the hook's arguments: {error}") from None
    elif not is_script and not program.startswith("/"):
        raise internal_error("COMMAND must be an absolute path, or the name of a script")
    return Invocation(
        program=program,
        words=words,
        stdin=arguments if uses_stdin else "",
        timeout_seconds=TIMEOUT.read(template.get("TIMEOUT"), DEFAULT_TIMEOUT_SECONDS),
        environment={"ONE_HOOK_ID": str(hook.oid)},
    )


def is_in_pod(config: Config) -> bool:
    """Return True if this server runs on Kubernetes, where its Raft leader hook is "kubernetes".

    There, the administrator of the Kubernetes operator decides which commands may run, and the
    zone's administrator does not.
    """
    return config.leader_hook is not None and config.leader_hook.command == "kubernetes"
