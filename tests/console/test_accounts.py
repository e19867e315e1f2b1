"""Users look after their tokens, and administrators after users, without a dead end."""

import pytest
from lxml.etree import fromstring
from playwright.sync_api import expect

from oned.cli.client import ClientError
from tests.console import words

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

OLD_TOKEN = "0123456789abcdef" * 4


def is_login(route) -> bool:
    return route.request.method == "POST"


def refused(visitor, button: str, text: str) -> None:
    """Press a button, and see that its dialog says ``text`` and offers no submit."""
    visitor.button(button).click()
    visitor.sees(text, "dialog")
    expect(visitor.page.get_by_role("dialog").get_by_role("button", name=button)).to_have_count(0)


def test_a_user_logs_in_and_revokes_one_token(demo, visit):
    ann = visit(demo.url, demo.add_tenant("ann"))
    page, dialog = ann.page, ann.page.get_by_role("dialog")
    ann.button("Log out").click()
    held = []
    page.route("**/session", lambda it: held.append(it) if is_login(it) else it.continue_())
    page.get_by_label("User").fill("ann")
    page.get_by_label("Password").fill("a-secret")
    ann.button("Log in").click()
    expect(ann.button("Logging in…")).to_be_disabled()
    page.get_by_label("Password").press("Enter")
    page.evaluate("fetch('logo.svg').then(() => {})")  # A second login would be held by now.
    (login,) = held
    login.continue_()
    ann.button("Log out").wait_for()

    demo.call("user.login", "ann", OLD_TOKEN, -1, -1, session="ann:a-secret")
    ann.go("account", f"{OLD_TOKEN[:7]}…")
    ann.confirm("Create token")
    session = dialog.locator("code.key").inner_text()
    ann.button("Close").click()
    rows = page.locator("[data-key='API tokens'] tbody tr")
    expect(rows).to_have_count(2)
    ann.inspect("account-tokens")
    assert words.of_page(page) == []
    ann.fill_in("Revoke token", opener=f"Revoke token {OLD_TOKEN[:7]}…")
    expect(rows).to_have_count(1)
    assert "<NAME>ann<" in demo.call("user.info", -1, session=session)
    with pytest.raises(ClientError, match="authenticat"):
        demo.call("user.info", -1, session=f"ann:{OLD_TOKEN}")
    sent = "".join(ann.received) + page.content()
    assert not any(token[:8] in sent for token in (OLD_TOKEN, session.removeprefix("ann:")))

    ann.button("Change password").click()
    ann.sees("deletes your tokens", "dialog")


def test_an_administrator_looks_after_a_user(demo, visit):
    own = demo.call("user.allocate", "root", "a-secret", "core", [0])
    shop, lab = (demo.call("group.allocate", name, True) for name in ("shop", "lab"))
    bob = demo.call("user.allocate", "bob", "a-secret", "core", [shop])
    template = demo.call("template.allocate", "NAME=web", session="bob:a-secret")
    demo.call("user.login", "bob", OLD_TOKEN, -1, -1, session="bob:a-secret")
    admin = visit(demo.url, "root:a-secret")
    page = admin.page

    def groups() -> set[int]:
        return set(map(int, fromstring(demo.call("user.info", bob)).xpath("GROUPS/ID/text()")))

    admin.go(f"users/{own}", "Only another administrator can disable or delete it")
    expect(admin.button("Disable").or_(admin.button("Delete"))).to_have_count(0)
    with pytest.raises(ClientError, match="cannot disable your own account"):
        demo.call("user.enable", own, False, session="root:a-secret")

    admin.go(f"users/{bob}", f"{OLD_TOKEN[:7]}…")
    admin.fill_in("Add to group", {"Group": "lab"})
    admin.sees("Secondary")
    assert groups() == {shop, lab}
    admin.inspect("user-groups")
    assert words.of_page(page) == []
    admin.fill_in("Remove from group", opener="Remove from group: lab")
    expect(page.locator("main")).not_to_contain_text("Secondary")
    assert groups() == {shop}

    for button, text in (("Change password", "their tokens"), ("Disable", "tokens are deleted")):
        admin.button(button).click()
        admin.sees(text, "dialog")
        page.keyboard.press("Escape")
    admin.fill_in("Revoke all tokens")
    admin.sees("There are none")

    refused(admin, "Delete", "still owns 1 template")
    admin.sees("use Transfer ownership", "dialog")
    page.keyboard.press("Escape")
    admin.fill_in("Transfer ownership", {"Owner": "root", "Group": "Each object"})
    admin.fill_in("Delete")
    expect(page.locator("h1")).to_have_text("Users")
    admin.go(f"groups/{shop}", "None yet")
    refused(admin, "Delete", "still owns 1 template")
    kept = fromstring(demo.call("template.info", template))
    assert (kept.findtext("UNAME"), kept.findtext("GNAME")) == ("root", "shop")
