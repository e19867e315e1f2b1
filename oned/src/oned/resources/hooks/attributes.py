"""Validates a hook's template, and normalizes it as OpenNebula does."""

from oned.config import Config
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Registry
from oned.model.common import checks
from oned.model.vm_states import State
from oned.resources.hooks import call_events, invocation
from oned.resources.hooks.model import API, STATE, Hook
from oned.resources.hooks.state_events import SOURCES, VM
from oned.template import Template, types
from oned.template.schema import Schema

TYPE = types.Choice(API, STATE)

_SOURCES = {each.name: each for each in SOURCES.values()}
_RESOURCE = types.Choice(*_SOURCES)
_SHORTHANDS = {
    "PROLOG": State.PROLOG,
    "RUNNING": State.RUNNING,
    "SHUTDOWN": State.EPILOG,
    "STOP": State.STOPPED,
    "DONE": State.DONE,
    "UNKNOWN": State.UNKNOWN,
}
_ON = types.Choice(*_SHORTHANDS, "CUSTOM")

SCHEMA = Schema(
    {
        **dict.fromkeys(("NAME", "TYPE", "CALL", "STATE", "LCM_STATE"), types.TEXT),
        **dict.fromkeys(("COMMAND", "ARGUMENTS"), types.Text(4096)),
        **dict.fromkeys(("ARGUMENTS_STDIN", "REMOTE"), types.BOOLEAN),
        "RESOURCE": _RESOURCE,
        "ON": _ON,
        "TIMEOUT": invocation.TIMEOUT,
    },
    guarded=("ARGUMENTS", "ARGUMENTS_STDIN", "REMOTE", "TIMEOUT"),
    rewritten=("RESOURCE",),
)


def normalize(hook: Hook, methods: Registry, config: Config) -> None:
    """Validate and normalize a hook's template in place. Raise ``Failure`` if it is invalid."""
    template = hook.template
    if not template.get("COMMAND").strip():
        raise internal_error("No COMMAND in template for Hook.")
    if checks.optional(template, "TYPE", TYPE, hook.type) != hook.type:
        raise internal_error("The TYPE of a hook cannot change")
    template.remove("TYPE")
    template.set("REMOTE", types.BOOLEAN.format(hook.is_remote))
    if hook.type == API:
        name = types.bare(template.get("CALL"))
        if name not in methods.names() or not call_events.has_event(name):
            raise internal_error(f"API call does not exist or is not supported: {name}")
        template.set("CALL", name)
    else:
        _normalize_state(template)
    if hook.is_remote and not hook.trigger.startswith(("VM/", "HOST/")):
        raise internal_error("REMOTE needs a state hook of a VM or a host")
    invocation.build(hook, template.get("ARGUMENTS"), config)


def _normalize_state(template: Template) -> None:
    """Validate a state hook's RESOURCE and states, and replace ON with STATE and LCM_STATE.

    The template is changed in place. Invalid values raise ``Failure``.
    """
    if not template.get("RESOURCE"):
        raise internal_error("RESOURCE attribute is required for STATE hooks.")
    source = _SOURCES[checks.required(template, "RESOURCE", _RESOURCE)]
    shorthand = _SHORTHANDS.get(checks.optional(template, "ON", _ON, ""))
    if source is VM and shorthand:
        state, lcm_state = source.states[shorthand.value]
    else:
        known = source.states.values()
        state = checks.required(template, "STATE", types.Choice(*dict(known)))
        lcm_states = [lcm for name, lcm in known if name == state]
        lcm_state = lcm_states[0]
        if source is VM and (len(lcm_states) > 1 or template.get("LCM_STATE")):
            lcm_state = checks.required(template, "LCM_STATE", types.Choice(*lcm_states))
    template.remove("ON")
    template.remove("LCM_STATE")
    template.set("STATE", state)
    if lcm_state:
        template.set("LCM_STATE", lcm_state)
