"""A tenant sees another user's key in a form, removes it from the VM, and attaches a closed NIC."""

import base64

import pytest
from playwright.sync_api import expect

from tests.console import words
from tests.console.demo import PUBLIC

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

ANSWER_AND_SUBMIT = """(field, text) => {
  field.value = text;
  field.dispatchEvent(new Event("input", { bubbles: true }));
  field.form.requestSubmit();
}"""


def key(name):
    data = b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + name.encode().ljust(32)
    return f"ssh-ed25519 {base64.b64encode(data).decode()} {name}@laptop"


def test_forms_show_keys_traffic_and_owners(demo, visit):
    uid = demo.call("user.allocate", "emil", "a-secret", "core", [1])
    demo.call("user.update", uid, f'SSH_PUBLIC_KEY="{key("emil")}"', 1)
    addresses = "AR=[TYPE=IP4, IP=192.0.2.10, SIZE=20]"
    network = demo.call("vn.allocate", f"NAME=staff VN_MAD=fw BRIDGE=br9 {addresses}", -1)
    text = f"""NAME=demo-server CPU=0.1 MEMORY=64 DISK=[IMAGE_ID=0] NIC=[NETWORK_ID={network}]
        CONTEXT=[NETWORK=YES, SSH_PUBLIC_KEY="{key("dana")}"]"""
    template = demo.call("template.allocate", text, session="emil:a-secret")
    for noun in ("image", "template"):
        demo.call(f"{noun}.chmod", 0, *PUBLIC)
    emil = visit(demo.url, "emil:a-secret")
    dialog = emil.page.get_by_role("dialog")

    def check(name):
        emil.inspect(f"result-{name}")
        emil.faults += words.of_page(emil.page)

    def add_group(within):
        emil.answer("Security group", "A new group", within)
        emil.button("Add security group").click()

    emil.go(f"vms/new?template={template}", "dana@laptop Not in the account of emil")
    expect(emil.page.locator(".option[aria-pressed=true]")).to_contain_text(f"emil · #{template}")
    emil.sees("All traffic from the VMs of its own group", ".result")
    check("create")
    add_group(None)
    emil.sees("TCP 22 from anywhere", ".result")
    for name in ("finn", "gita"):
        keys = f"{key('dana')}\n{key(name)}"
        demo.call("template.update", template, f'CONTEXT=[NETWORK=YES, SSH_PUBLIC_KEY="{keys}"]', 1)
        if name == "finn":
            emil.button("Create VM").click()
        else:
            emil.page.get_by_label("Name", exact=True).evaluate(ANSWER_AND_SUBMIT, "quick")
        emil.sees(f"{name}@laptop", ".result")
        emil.sees("The result changed while the form was open")
    keys_field = emil.page.get_by_label("SSH public keys", exact=True)
    keys_field.evaluate(ANSWER_AND_SUBMIT, key("typed"))  # The user's own change does not stop it.
    emil.has_state("Running")
    emil.sees("dana@laptop")
    check("vm")

    emil.button("Set SSH keys").click()
    emil.answer("SSH public keys", key("emil"), dialog)
    emil.sees("A removed key may work", "dialog")
    check("keys")
    dialog.get_by_role("button", name="Set SSH keys").click()
    expect(emil.page.locator("main")).not_to_contain_text("dana@laptop")
    emil.has_state("Running")

    emil.page.get_by_role("link", name="Hardware").click()
    emil.button("Attach NIC").click()
    emil.answer("Network", "staff", dialog)
    expect(dialog.get_by_text("TCP 22 from anywhere")).to_have_count(2)
    check("nic")
    add_group(dialog)
    emil.sees("ssh-only-2", ".result")
    dialog.get_by_role("button", name="Attach NIC").click()
    emil.sees("ssh-only-2")
