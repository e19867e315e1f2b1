"""Reads the Secrets that ``spec.config`` refers to, and writes an oned.conf with their values.

That file is stored in a Secret of the operator, the *configuration copy*. Pods mount this validated
copy, so a user's Secret that is broken or deleted stops no server.
"""

from collections.abc import Mapping
from dataclasses import replace

from onezone_operator import naming
from onezone_operator.decoding import decode
from onezone_operator.errors import BadConfig, FactsChanged
from onezone_operator.kube.apply import read_secret, replace_secret, secret_data
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import Manifest, ObservedConfig
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.zone_config import (
    Setting,
    check_text,
    check_together,
    parse_settings,
    secret_names,
)
from onezone_operator.resources.configuration import render_oned_conf
from onezone_operator.resources.metadata import digest, is_foreign


async def observe_config(kube: KubeApi, zone: OneZone) -> ObservedConfig:
    """Return the digest that versions the desired oned.conf, and whether the copy is up to date.

    If ``spec.config`` or one of its Secrets is unusable, the result has only a message that says
    why.
    """
    try:
        version, values = await _resolve(kube, zone)
        live = await _read_copy(kube, zone, is_needed=bool(version))
    except BadConfig as error:
        return ObservedConfig(problem=str(error))
    return ObservedConfig(version=version, is_written=secret_data(live) == values)


async def write_config_secret(kube: KubeApi, zone: OneZone, version: str) -> None:
    """Render oned.conf with the current values of the referenced Secrets, and write the copy.

    ``version`` is the digest that was observed earlier. "" means that no Secret is referenced, and
    the copy is emptied.

    Raises:
        FactsChanged: a Secret has changed since it was observed.
    """
    try:
        current, values = await _resolve(kube, zone)
        live = await _read_copy(kube, zone, is_needed=True)
    except BadConfig as error:
        raise FactsChanged(f"spec.config: {error}") from error
    if current != version:
        raise FactsChanged("a Secret of spec.config was changed meanwhile")
    await replace_secret(kube, zone, naming.config_secret_name(zone.name), values, live=live)


async def _read_copy(kube: KubeApi, zone: OneZone, *, is_needed: bool) -> Manifest | None:
    """Return the Secret that holds the copy, or None if it does not exist.

    A foreign Secret of that name raises ``BadConfig`` if ``is_needed``, and is otherwise ignored.
    """
    name = naming.config_secret_name(zone.name)
    if not is_needed:
        # The cache answers a list, while a missing object costs a request each time.
        selector = naming.zone_selector(zone.name)
        secrets = await kube.list_objects("Secret", zone.namespace, selector=selector)
        own = {
            secret["metadata"]["name"]: secret for secret in secrets if not is_foreign(zone, secret)
        }
        return own.get(name)
    live = await read_secret(kube, zone, name)
    if live is not None and is_foreign(zone, live):
        raise BadConfig(f"Secret {name} exists and does not belong to this OneZone")
    return live


async def _resolve(kube: KubeApi, zone: OneZone) -> tuple[str, dict[str, bytes]]:
    """Read the referenced Secrets, and return (version digest, data) of the desired copy.

    Both are empty if no Secret is referenced. Raises ``BadConfig`` for a missing or invalid value.
    """
    settings = parse_settings(zone.spec.config)
    secrets = {name: await read_secret(kube, zone, name) for name in secret_names(settings)}
    if not secrets:
        return "", {}
    settings = tuple(_filled(each, secrets) for each in settings)
    check_together(settings)
    text = render_oned_conf(zone, settings)
    # The version is public. Salted with the uids, it is useless for guessing passwords.
    salt = [each["metadata"]["uid"] for each in secrets.values() if each is not None]
    return digest([salt, text]), {naming.CONFIG_KEY: text.encode()}


def _filled(setting: Setting, secrets: Mapping[str, Manifest | None]) -> Setting:
    """Return the setting with any Secret reference replaced by its value.

    Raises ``BadConfig`` if that value is missing or invalid.
    """
    if isinstance(setting.value, str):
        return setting
    name = setting.value.name
    key = setting.value.key
    if secrets[name] is None:
        raise BadConfig(f"{setting.path}: Secret {name} does not exist")
    raw = secret_data(secrets[name]).get(key)
    if raw is None:
        raise BadConfig(f"{setting.path}: Secret {name} has no key {key}")
    try:
        # A Secret that was created from a file usually ends with a newline.
        text = decode(raw).removesuffix("\n").removesuffix("\r")
        return replace(setting, value=check_text(setting.path, text))
    except UnicodeDecodeError:
        raise BadConfig(f"{setting.path}: key {key} of Secret {name} is not UTF-8") from None
    except BadConfig as error:
        raise BadConfig(f"{error} (key {key} of Secret {name})") from None
