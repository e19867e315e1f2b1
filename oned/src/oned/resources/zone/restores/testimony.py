"""Asks a host what it knows of leaders, with a script that needs no agent and changes nothing.

The answer, a ``Testimony``, has two facts: whether a leader is connected now, which ``original``
evaluates, and what the last one has left on the host, which ``reverts`` evaluates.
"""

from contextlib import suppress
from typing import NamedTuple, Self

import msgspec

# An agent is a `python3 -ES` in its version's directory. It outlives its leader by a minute, or by
# the rest of its orders. But a leader pings every three seconds, or else when SIGWINCH has made the
# agent ask for it, so the kernel knows whether it is there. If ss cannot tell, the agent counts as
# connected.
SCRIPT = r"""
cat ~/journal/token.json; echo
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
agents=$(readlink -f ~/.oned/agents) || agents=none
connected() {
    for process in $(find /proc/[0-9]*/cwd -maxdepth 0 -lname "$agents/*" -printf '%h\n'); do
        grep -qzx -- -ES "$process/cmdline" || continue
        grep -qF oned.agent.streams "$process/cmdline" && continue
        set -- $(tr '\0' '\n' <"$process/environ" | sed -n 's/^SSH_CONNECTION=//p')
        [ $# = 4 ] || continue
        socket=$(ss -Htni state established "dst [$1]:$2 and sport = :$4") || socket=unknown
        silent_ms=$(echo "$socket" | sed -n 's/.* lastrcv:\([0-9]*\).*/\1/p')
        [ -n "$socket" ] && echo "${process#/proc/} ${silent_ms:-0} $1"
    done
}
if [ "$watch" != no ] && [ -n "$(connected)" ]; then
    sleep 1
    connected | while read -r pid _; do kill -s WINCH "$pid"; done
    sleep 6
    connected | while read -r _ silent_ms address; do
        [ "$silent_ms" -lt 7000 ] && echo "leader $address"
    done
fi
echo end
"""


def script(*, watches: bool) -> str:
    """Return the script. Unless it ``watches`` a connected agent for 7 s, it reports no leader."""
    return SCRIPT if watches else f"watch=no{SCRIPT}"


class HostToken(msgspec.Struct):
    """The last leader that a host has obeyed.

    Attributes:
        retired: the histories that the host obeyed before.
        mark: the last ``reverts.Mark`` that any leader has left.
    """

    history: str
    term: int
    retired: tuple[str, ...] = ()
    mark: str = ""


class Testimony(NamedTuple):
    """A host's answer.

    Attributes:
        leader: the address of a connected leader, or "".
        token: None if the host has none, or it is damaged.
    """

    leader: str
    token: HostToken | None

    @classmethod
    def parse(cls, output: str) -> Self | None:
        """Parse the script's output, ignoring other lines. Return None if it is incomplete."""
        if not output.endswith("end\n"):
            return None
        leaders = []
        token = None
        for line in output.splitlines():
            word, _, address = line.partition(" ")
            if word == "leader":
                leaders.append(address[:64] or "an unknown address")
            with suppress(msgspec.MsgspecError, RecursionError):
                token = msgspec.json.decode(line, type=HostToken)
        return cls(min(leaders, default=""), token)
