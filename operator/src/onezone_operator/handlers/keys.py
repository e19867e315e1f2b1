"""Remembers a zone's keys, so that a deleted Secret can be restored, and tries the login.

The copies live only in this process, whose cache holds the same Secrets anyway.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from onezone_operator.errors import ZoneError, ZoneRefused
from onezone_operator.handlers.active_leader import find_leader
from onezone_operator.kube.keys import KeyCopy
from onezone_operator.kube.observe import Credentials, Observation
from onezone_operator.models import inventory
from onezone_operator.models.keys import LoginFailure
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.identity import is_bootstrapped
from onezone_operator.zone.interface import ZoneApi

LOGIN_INTERVAL = timedelta(seconds=50)
"""No event reports a changed password, so a zone at rest is asked in each minute's pass."""

UNANSWERED_INTERVAL = timedelta(seconds=5)


@dataclass(slots=True)
class KeyMemory:
    """The keys of one OneZone as they were last seen, and the result of the last login."""

    copies: dict[str, KeyCopy] = field(default_factory=dict)
    _uid: str = ""
    _tried: Credentials | None = None
    _tried_at: datetime | None = None
    _failure: LoginFailure | None = None

    async def observe(
        self, zone_api: ZoneApi, zone: OneZone, observation: Observation, now: datetime
    ) -> ObservedZone:
        """Update this memory, and return the facts with what it knows.

        Before the database exists, no key is kept: deleting a Secret then starts afresh.
        """
        observed = observation.zone
        if self._uid != zone.metadata.uid or not is_bootstrapped(zone, observed):
            self._uid, self.copies, self._tried = zone.metadata.uid, {}, None
        restorable = self._update_copies(zone, observation.keys)
        end = observed.authority.not_after if observed.authority else None
        if end is not None and end <= now:  # A user deletes it to get another.
            self.copies.pop(inventory.AUTHORITY.name(zone.name), None)
        failure = await self._try_login(zone_api, zone, observation, now)
        keys = replace(observed.keys, restorable=restorable, login_failure=failure)
        return replace(observed, keys=keys)

    def _update_copies(self, zone: OneZone, seen: Mapping[str, KeyCopy | None]) -> frozenset[str]:
        """Keep the Secrets that have lost nothing, and return the names of the others."""
        restorable = set()
        for key in inventory.KEYS:
            name = key.name(zone.name)
            known = self.copies.get(name, KeyCopy({})).values
            if (present := seen.get(name, KeyCopy({}))) is None:
                self.copies.pop(name, None)
            elif any(known.get(entry) and not present.values.get(entry) for entry in key.entries):
                restorable.add(name)
            else:
                self.copies[name] = present
        return frozenset(restorable)

    async def _try_login(
        self, zone_api: ZoneApi, zone: OneZone, observation: Observation, now: datetime
    ) -> LoginFailure | None:
        """Return why the login fails, or None. Call the leader if the last result is outdated.

        A call without a verdict does not overturn an earlier one for the same credentials.
        """
        credentials = observation.credentials
        if credentials is None or zone.status.tls is None:  # Only the status knows the scheme.
            return None
        is_new = credentials != self._tried
        if (leader := find_leader(zone, observation.zone, credentials)) is None:
            return None if is_new else self._failure
        has_verdict = not is_new and (self._failure is None or self._failure.is_refused)
        interval = LOGIN_INTERVAL if has_verdict else UNANSWERED_INTERVAL
        if not is_new and self._tried_at is not None and abs(now - self._tried_at) < interval:
            return self._failure
        try:
            await zone_api.read_endpoint(leader[1], credentials.session)
        except ZoneRefused as error:
            self._failure = LoginFailure(str(error), is_refused=True)
        except ZoneError as error:
            if not has_verdict:
                self._failure = LoginFailure(str(error), is_refused=False)
        else:
            self._failure = None
        self._tried, self._tried_at = credentials, now
        return self._failure
