"""The identity of a caller, for permissions and ACL rules."""

from dataclasses import dataclass, field
from functools import cached_property

ONEADMIN = 0
"""Id of the user and of the group that may do everything."""

USERS_GROUP = 1
"""Id of the group that new users get unless another one is asked for."""


@dataclass(frozen=True)
class Caller:
    """An authenticated user.

    Attributes:
        groups: the groups that count in this session; a token with an EGID leaves only one.
        umask: octal, for new objects.
        list_order: API_LIST_ORDER of the user's template, or empty.
        restricted: the session is limited to one of the user's groups. It then has the rights of
            that group and of everybody, but no owner rights on the user's objects in other groups.
        token: the login token that a restricted session was opened with, or empty.
        zone_id: the slave zone that has forwarded the call, or -1.
        address: the client's, for the audit trail.
        via: the interface that the call came through, such as "api" or "console".
        service: the account that acts for the user, such as serveradmin.
        gets_tokens: False for a provider's user with a login token or a service's session, who
            could otherwise keep access forever without the provider.
        token_expires: when the session's login token expires; -1 if never, or if there is none.
    """

    uid: int
    gid: int
    uname: str
    gname: str
    groups: frozenset[int]
    umask: int
    list_order: str = ""
    restricted: bool = False
    token: str = field(default="", repr=False)
    zone_id: int = -1
    address: str = field(default="", compare=False)
    via: str = field(default="api", compare=False)
    service: str = field(default="", compare=False)
    gets_tokens: bool = True
    token_expires: int = -1

    @property
    def egid(self) -> int:
        """The one group that the session is limited to, or -1."""
        return self.gid if self.restricted else -1

    @cached_property
    def is_admin(self) -> bool:
        """Whether the session has full administrator rights.

        It has them if the group oneadmin counts in this session, or if the user is oneadmin and the
        session is not limited to one group. Locks on objects still apply.
        """
        return ONEADMIN in self.groups or (self.uid == ONEADMIN and not self.restricted)


SERVER = Caller(ONEADMIN, ONEADMIN, "oneadmin", "oneadmin", frozenset({ONEADMIN}), umask=0o177)
"""The leader, when it acts by itself."""
