"""Builds the scripts that oneadmin runs on machines to exchange SSH keys, and reads their output.

Each line that they add to ``authorized_keys`` or ``known_hosts`` ends with ``onezone:NAME``, the
machine whose key it has. Only such lines are ever replaced or removed.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from oned.resources.hosts import ssh_keys

DONE = "onezone: done"
"""The last line of a script that has succeeded. The SSH driver does not return the exit status."""

_HAS_LIBVIRT = "onezone: libvirt"
_HOST_KEYS_MAX = 8
_BEGIN = """exec 2>&1
set -e
umask 077
mkdir -p ~/.ssh ~/.oned
cd ~/.ssh
exec 9>> ~/.oned/ssh.lock
flock -w 10 9
"""
_UPDATE = """update() {
    [ -e "$1" ] || touch "$1"
    file=$(readlink -f "$1")
    grep -avE " onezone:($2)\\$" "$file" > "$file.new" || [ $? = 1 ]
    cat >> "$file.new"
    if [ "$(sort "$file")" = "$(sort "$file.new")" ]; then
        rm "$file.new"
    else
        sync "$file.new"
        mv "$file.new" "$file"
    fi
}
"""

COLLECT = f"""{_BEGIN}
[ -e id_ed25519 ] || ssh-keygen -q -t ed25519 -N '' -f id_ed25519 < /dev/null
key=$(ssh-keygen -y -P '' -f id_ed25519 < /dev/null)
echo "login $key"
for file in /etc/ssh/ssh_host_*_key.pub; do
    [ ! -r "$file" ] || echo "host $(cat "$file")"
done
if id -nG | grep -qw libvirt || timeout 5 virsh -c qemu:///system uri < /dev/null; then
    echo {_HAS_LIBVIRT}
fi
echo {DONE}
"""
"""Creates oneadmin's own key if there is none, and prints the machine's ``Keys``."""

LIST_ACCEPTED = f"""{_BEGIN}
sed -n 's/.* onezone:/accepts /p' authorized_keys || true
echo {DONE}
"""
"""Prints the names of the machines whose keys the zone has added. ``accepted`` reads them."""


class Keys(NamedTuple):
    """The key with which a machine logs in to others, its host keys, and whether it says that
    oneadmin may use libvirt there.
    """

    login: str
    host: tuple[str, ...]
    has_libvirt: bool = False


def collected(output: str) -> Keys | None:
    """Return the keys in the output of ``COLLECT``, or None if that has failed.

    A machine's output is not trusted: only well-formed keys are taken, without their comments.
    """
    keys: dict[str, list[str]] = {"login": [], "host": []}
    for line in output.splitlines():
        kind, _, text = line.partition(" ")
        if kind in keys and (key := ssh_keys.parse(text)):
            keys[kind].append(key)
    if not (has_succeeded(output) and keys["login"]):
        return None
    return Keys(keys["login"][0], tuple(keys["host"][:_HOST_KEYS_MAX]), _HAS_LIBVIRT in output)


def accepted(output: str) -> set[str]:
    """Return the names in the output of ``LIST_ACCEPTED``. They are not validated."""
    lines = (line.partition(" ") for line in output.splitlines())
    return {name for kind, _, name in lines if kind == "accepts"}


def has_succeeded(output: str) -> bool:
    return output.rstrip().endswith(DONE)


def distribute(
    added: Mapping[str, Keys], removed: Iterable[str] = (), barred: Collection[str] = ()
) -> str:
    """Return a script that makes a machine accept and know the ``added`` machines, by their names.

    It replaces their former keys, and deletes those of the ``removed`` machines. The ``barred``
    machines stay known, but can no longer log in. All names must match ``ssh_keys.NAME``.
    """
    gone = list(removed)
    names = "|".join(name.replace(".", r"\.") for name in (*added, *gone))
    former = "|".join(name.replace(".", r"\.") for name in (*added, *gone, *barred))
    logins = "".join(
        f"{keys.login} onezone:{name}\n" for name, keys in added.items() if name not in barred
    )
    hosts = "".join(
        f"{name} {key} onezone:{name}\n" for name, keys in added.items() for key in keys.host
    )
    return (
        f"{_BEGIN}{_UPDATE}"
        f"update authorized_keys '{former}' <<'END'\n{logins}END\n"
        f"update known_hosts '{names}' <<'END'\n{hosts}END\n"
        f"echo {DONE}\n"
    )
