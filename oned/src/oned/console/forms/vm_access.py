"""The console form that changes the SSH keys in a VM's context."""

from collections.abc import Iterator

from oned.console.forms.base import ApiCall
from oned.console.forms.fields import Field, Refused
from oned.console.forms.vm_base import VmForm, as_vector
from oned.model.common import verbs
from oned.model.vm_states import State
from oned.resources.vms.contextualization import authorized_keys
from oned.resources.vms.contextualization.authorized_keys import EC2_KEY, KEY
from oned.resources.vms.contextualization.variables import has_variable
from oned.template import ssh_keys, types


class SetKeys(VmForm):
    NAME = "vm-keys"
    TITLE = "Set SSH keys"
    VECTOR = "CONTEXT"
    SHOWS_RESULT = True

    def fields(self) -> Iterator[Field]:
        """Ask for the keys, prefilled with the VM's, and whether to add those of its owner.

        Raises ``Refused`` if the VM has no context, or its keys are encrypted.
        """
        if not self.vm.spec.vector("CONTEXT"):
            raise Refused("", "This VM was created without a context. Set its keys in the guest")
        if authorized_keys.are_encrypted(self.viewer.call()):
            raise Refused("", "This zone encrypts the keys of VMs. Use onevm updateconf")
        text = authorized_keys.context_text(self.vm.spec)
        hint = "One in each line."
        yield Field(KEY, "SSH public keys", ssh_keys.Keys(), text, hint, control="lines")
        label = f"Add the keys in the account of {self.vm.uname}"
        yield Field("OWNERS", label, types.BOOLEAN, "NO", is_proposal=True)

    def notes(self) -> list[str]:
        """Return a note on when the guest applies the keys."""
        if self.vm.record is None:
            return ["The guest installs them at its first boot, with cloud-init or one-context."]
        is_running = self.vm.lifecycle_state.without_backup is State.RUNNING
        when = "now" if is_running else "at its next start"
        note = (
            f"The guest gets the new list {when}. With one-context, it adds new keys by its next"
            " boot. cloud-init usually reads keys only at the first boot."
        )
        return [note]

    def warning(self) -> str:
        """Return a warning if a key is removed that the guest may have installed, or else ""."""
        removed = set(ssh_keys.lines(self.asked[KEY].default)) - set(self.values[KEY].splitlines())
        if self.vm.record is None or not removed:
            return ""
        return "A removed key may work until you also delete it from authorized_keys in the guest."

    def call(self) -> ApiCall:
        """Build the call that replaces the keys, and keeps the rest of the context.

        Raises ``Refused`` if the API would replace part of a key's line as a variable.
        """
        text = self.values[KEY]
        if (self.changed or self.flag("OWNERS")) and has_variable(text):
            raise Refused(KEY, "A word after $ would be replaced as a variable. Remove the $")
        if self.flag("OWNERS"):
            text = f"{text}\n{authorized_keys.OWNERS_KEYS}".strip()
        items = {KEY: text}
        if authorized_keys.context_text(self.vm.spec, [EC2_KEY]):
            items[EC2_KEY] = ""  # The field has listed these keys too.
        context = as_vector("CONTEXT", items)
        return ApiCall("one.vm.updateconf", self.id, context, verbs.APPEND)
