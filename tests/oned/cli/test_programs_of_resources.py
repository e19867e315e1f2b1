"""``onehost``, ``onecluster`` and the others as they are typed, against the API and a database."""

import json
import re

from tests.oned.api.conftest import config, database, server, sources, typed

__all__ = ["config", "database", "server", "sources", "typed"]  # fixtures

KVM = ("-i", "kvm", "-v", "kvm", "--no-wait")


async def rows(typed, program, columns):
    code, out, _ = await typed(program, "list", "--csv", "--no-header", "-l", columns)
    assert code == 0
    return sorted(out.splitlines())


async def test_hosts_move_between_clusters(typed):
    assert await typed("onecluster", "create", "prod") == (0, "ID: 100\n", "")
    assert await typed("onehost", "create", "node1", *KVM, "-c", "prod") == (0, "ID: 0\n", "")
    assert await typed("onehost", "create", "node2", *KVM) == (0, "ID: 1\n", "")
    assert await rows(typed, "onehost", "NAME,CLUSTER,STAT") == [
        "node1,prod,init",
        "node2,default,init",
    ]
    assert await typed("onecluster", "addhost", "prod", "node2", "-v") == (
        0,
        "CLUSTER 100: updated\n",
        "",
    )
    assert await rows(typed, "onecluster", "NAME,HOSTS") == ["default,0", "prod,2"]
    assert await typed("onecluster", "delhost", "prod", "node1") == (0, "", "")
    assert await typed("onecluster", "rename", "prod", "web") == (0, "", "")
    _, shown, _ = await typed("onecluster", "show", "web")
    titles = [line.strip() for line in shown.splitlines() if re.fullmatch(r"[A-Z][A-Z 0-9]+", line)]
    assert titles == [
        "CLUSTER 100 INFORMATION",
        "CLUSTER RESOURCES",
        "CLUSTER TEMPLATE",
        "HOSTS",
        "VNETS",
        "DATASTORES",
        "HIGH AVAILABILITY",
    ]
    assert "TOTAL CPUs: 0" in shown
    assert "BEST CPU MODEL" not in shown


async def test_a_cluster_with_two_cpu_vendors_says_so(typed, tmp_path):
    for name, vendor in (("node1", "Intel"), ("node2", "Intel"), ("node3", "AMD")):
        assert "CPU VENDORS" not in (await typed("onecluster", "show", "0"))[1]
        await typed("onehost", "create", name, *KVM)
        (facts := tmp_path / name).write_text(f"CPU_VENDOR={vendor}")
        await typed("onehost", "update", name, str(facts), "--append")
    _, shown, _ = await typed("onecluster", "show", "0")
    assert "CPU VENDORS: AMD, Intel: whatever its model, a running guest moves only" in shown


async def test_states_of_hosts(typed):
    for name in ("node1", "node2"):
        await typed("onehost", "create", name, *KVM)
    for command, state in (("disable", "dsbl"), ("offline", "off"), ("enable", "init")):
        assert await typed("onehost", command, "0,node2") == (0, "", "")
        assert await rows(typed, "onehost", "STAT") == [state, state]


async def test_top_lists_until_it_is_interrupted(typed, monkeypatch):
    pauses = []

    def sleep(seconds):
        pauses.append(seconds)
        if len(pauses) == 2:
            raise KeyboardInterrupt

    monkeypatch.setattr("oned.cli.toolkit.tables.time.sleep", sleep)
    await typed("onehost", "create", "node1", *KVM)
    code, out, _ = await typed("onehost", "top", "-l", "NAME", "--no-header")
    assert (code, out, pauses) == (255, "node1\nnode1\n", [1.0, 1.0])


async def test_host_needs_its_drivers(typed):
    code, out, error = await typed("onehost", "create", "node1", "-i", "kvm")
    assert (code, out) == (255, "")
    assert "--vm" in error


async def test_list_goes_on_after_a_missing_one(typed):
    for name in ("node1", "node2"):
        await typed("onehost", "create", name, *KVM)
    code, _, error = await typed("onehost", "delete", "0,7,1")
    assert (code, error) == (255, "[one.host.delete] Error getting host [7].\n")
    assert await rows(typed, "onehost", "ID") == []


async def test_name_that_is_missing_changes_nothing(typed):
    await typed("onehost", "create", "node1", *KVM)
    code, out, error = await typed("onehost", "delete", "0,gone")
    assert (code, out, error.splitlines()[0]) == (255, "", "HOST named gone not found.")
    assert await rows(typed, "onehost", "ID") == ["0"]


async def test_template_from_a_file_a_pipe_and_an_editor(typed, monkeypatch, tmp_path):
    path = tmp_path / "template"
    path.write_text('RACK="1"\n')
    await typed("onecluster", "update", "0", path, "--append")
    editor = tmp_path / "editor"
    editor.write_text('#!/bin/sh\ngrep -q RACK= "$1" && echo \'ROW="2"\' >> "$1"\n')
    editor.chmod(0o700)
    monkeypatch.setenv("EDITOR", str(editor))
    with (tmp_path / "empty").open("w+") as nothing:
        monkeypatch.setattr("sys.stdin", nothing)
        assert await typed("onecluster", "update", "0") == (0, "", "")
    with path.open() as piped:
        piped.seek(0)
        monkeypatch.setattr("sys.stdin", piped)
        await typed("onecluster", "update", "0", "-a")
    _, shown, _ = await typed("onecluster", "show", "0", "-j")
    template = json.loads(shown)["CLUSTER"]["TEMPLATE"]
    assert (template["RACK"], template["ROW"]) == ("1", "2")


async def test_quotas(typed, tmp_path):
    for name in ("ann", "bob"):
        await typed("oneuser", "create", name, "a-secret")
    path = tmp_path / "quota"
    path.write_text("VM = [ VMS = 5, MEMORY = 2048 ]")
    assert await typed("oneuser", "quota", "ann", path) == (0, "", "")
    path.write_text("VM = [ CPU = 3 ]")
    assert await typed("oneuser", "batchquota", "bob,serveradmin", path) == (0, "", "")
    path.write_text("VM = [ VMS = 9 ]")
    assert await typed("oneuser", "defaultquota", path) == (0, "", "")
    _, listed, _ = await typed("oneuser", "list", "-l", "NAME,VMS,MEMORY,CPU", "-f", "ID>1")
    assert listed.splitlines()[1:] == [
        "bob          0 /   9     0M /      -  0.0 / 3.0",
        "ann          0 /   5     0M /     2G  0.0 /   -",
    ]
    _, shown, _ = await typed("oneuser", "show", "ann")
    assert "  0 /   5" in shown[shown.index("VMS USAGE & QUOTAS") :]
    path.write_text("VM = [ VMS = 50000, CPU = 120000 ]")
    await typed("oneuser", "quota", "ann", path)
    for command in (("show", "ann"), ("list",)):
        _, shown, _ = await typed("oneuser", *command)
        assert ("0 / 50000" in shown, "/ 120000.0" in shown) == (True, True)


async def test_filters_hold_for_documents_too(typed):
    await typed("oneuser", "create", "ann", "a-secret")
    _, out, _ = await typed("oneuser", "list", "-j", "-f", "NAME=ann")
    pool = json.loads(out)["USER_POOL"]
    assert [each["NAME"] for each in pool["USER"]] == ["ann"]
    assert [each["ID"] for each in pool["QUOTAS"]] == [pool["USER"][0]["ID"]]
    code, out, error = await typed("oneuser", "list", "-x", "-l", "NAME")
    assert (code, out) == (255, "")
    assert error.startswith("--list is about tables")


async def test_columns_from_a_file(typed, tmp_path, monkeypatch):
    assert (await typed("oneuser", "list", "-c", "short"))[0] == 255
    path = tmp_path / ".one/cli/oneuser.yaml"
    path.parent.mkdir()
    path.write_text(
        ":NAME:\n  :size: 5\n:default:\n- :NAME\n- :ID\n:default_conf:\n  :short:\n  - :ID\n"
    )
    assert (await typed("oneuser", "list", "-f", "ID=0"))[1] == "NAME    ID\nonead    0\n"
    assert (await typed("oneuser", "list", "-f", "ID=0", "-c", "short"))[1] == "  ID\n   0\n"
    monkeypatch.setenv("ONE_LISTCONF", "short")
    assert (await typed("oneuser", "list", "-f", "ID=0"))[1] == "  ID\n   0\n"
    assert (await typed("onegroup", "list", "-l", "ID", "-f", "ID=0"))[1] == "  ID\n   0\n"
    assert (await typed("oneuser", "list", "-c", "long"))[2].startswith(f"{path}: there is no list")


async def test_tokens(typed, tmp_path, monkeypatch):
    auth = tmp_path / ".one/one_auth"
    code, out, _ = await typed("oneuser", "token-create", "--time", "60")
    token = out.splitlines()[-1].removeprefix("oneadmin:")
    assert code == 0
    assert auth.read_text() == "oneadmin:opennebula\n"
    code, out, _ = await typed("oneuser", "token-set", "--token", token[:6])
    path = re.fullmatch(r"export ONE_AUTH=(\S+); export ONE_EGID=-1\n", out)[1]
    monkeypatch.setenv("ONE_AUTH", path)
    assert (await typed("oneuser", "show", "-x"))[0] == 0
    monkeypatch.delenv("ONE_AUTH")
    assert await typed("oneuser", "token-delete", token[:6]) == (
        0,
        f"Token removed.\nRemoving {path}\n",
        "",
    )
    assert await typed("oneuser", "token-set", "--global") == (255, "", "No valid tokens found.\n")
    assert (await typed("oneuser", "login", "--force"))[0] == 0
    assert auth.read_text() != "oneadmin:opennebula\n"
    assert (await typed("oneuser", "token-delete-all", "oneadmin", "-v"))[1] == (
        "USER 0: Tokens expired\n"
    )


async def test_user_logs_in_where_nobody_was_before(typed, tmp_path, monkeypatch):
    await typed("oneuser", "create", "ann", "a-secret")
    auth = tmp_path / ".one/one_auth"
    auth.unlink()
    (tmp_path / "password").write_text("a-secret\n")
    with (tmp_path / "password").open() as piped:
        monkeypatch.setattr("sys.stdin", piped)
        code, out, _ = await typed("oneuser", "login", "ann", "--stdin_password")
    assert (code, out) == (0, f"Authentication Token is:\n{auth.read_text()}")
    assert (await typed("oneuser", "show", "-x"))[1].count("<NAME>ann</NAME>") == 1


async def test_new_group_can_work(typed):
    created = await typed(
        "onegroup", "create", "web", "-u", "ann", "-p", "a-secret", "-r", "DOCUMENT"
    )
    assert created == (0, "ID: 100\n", "")
    assert "@100 DOCUMENT/* CREATE *" in await rows(typed, "oneacl", "STRING")
    _, shown, _ = await typed("onegroup", "show", "web")
    assert "\n      2 *\n" in shown
    code, _, error = await typed("onegroup", "create", "db", "-u", "ann", "-p", "a-secret")
    assert (code, await rows(typed, "onegroup", "NAME")) == (255, ["oneadmin", "users", "web"])
    assert "NAME is already taken by USER 2" in error


async def test_umask_is_set_and_taken_back(typed):
    await typed("oneuser", "umask", "0", "137")
    assert 'UMASK="137"' in (await typed("oneuser", "show"))[1]
    await typed("oneuser", "umask", "0")
    assert "UMASK" not in (await typed("oneuser", "show"))[1]


async def test_users_are_found_by_password(typed):
    await typed("oneuser", "create", "ann", "/CN=ann", "--driver", "public")
    code, out, _ = await typed("oneuser", "passwdsearch", "public", "/CN=ann", "--csv")
    assert (code, out) == (0, "ID,NAME,AUTH,PASSWORD\n2,ann,public,/CN=ann\n")
    assert (await typed("oneuser", "encode", "ann", "a b%"))[1] == "ann:a%20b%25\n"


async def test_vlans_of_a_group(typed, tmp_path, monkeypatch):
    path = tmp_path / "rules"
    path.write_text('RULE = [ ID = "100-200", SCOPE = "VLAN_ID" ]')
    assert await typed("onegroup", "vlan", "users", path) == (0, "", "")
    assert "\n100-200         VLAN_ID         -1\n" in (await typed("onegroup", "show", "users"))[1]
    monkeypatch.setenv("EDITOR", "sed -i s/200/300/")
    with (tmp_path / "empty").open("w+") as nothing:
        monkeypatch.setattr("sys.stdin", nothing)
        assert await typed("onegroup", "vlan", "users") == (0, "", "")
    assert "\n100-300 " in (await typed("onegroup", "show", "users"))[1]


async def test_the_progress_of_data_migrations_is_shown(typed, database):
    assert await typed("onezone", "migrations") == (0, "No data migration is in progress\n", "")
    database.rows("INSERT INTO data_migrations VALUES ('leases', '2', 3, 8)")
    assert await typed("onezone", "migrations", 0) == (0, "leases: 3 of 8 rows\n", "")
