"""``kubectl onezone`` answers bad files and options with their cause, never with a traceback."""

import pytest
import yaml

MANIFEST = "kind: OneZone\r\nmetadata: {name: zone}\r\nspec: {replicas: 5}\r\n"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le"])
async def test_files_from_windows_are_read(run, server, tmp_path, encoding):
    server.writable = {"Secret", "Pod"}
    (tmp_path / "file").write_bytes(MANIFEST.encode(encoding))
    answer = await run("explain", "-f", "file")
    assert (answer.exit_code, "zone-4" in answer.output) == (0, True), answer.output
    (tmp_path / "file").write_bytes("kvm1 ssh-ed25519 AAAAC3\r\n".encode(encoding))
    await run("known-hosts", "zone", "--add", "file")
    assert (await run("known-hosts", "zone")).output == "kvm1 ssh-ed25519 AAAAC3\n"


async def test_bad_manifests(run, tmp_path):
    for content, cause in (
        (b"kind: caf\xe9", "not UTF-8"),
        (b"kind: \0", "NUL bytes"),
        (b"kind: OneZone\nmetadata: {name: 7}", "metadata.name must be a string"),
        (b"a: &a [*a]", "Circular"),
        (b"a: 2026-13-01", "month"),
        (b"a: !!set {b}", "type set"),
        (b" " * 2**21, "larger than"),
    ):
        (tmp_path / "file").write_bytes(content)
        answer = await run("explain", "-f", "file")
        assert (answer.exit_code, cause in answer.output) == (2, True), answer.output


async def test_bad_kubeconfigs(run, server):
    config = yaml.safe_load(server.kubeconfig.read_text())
    cluster = config["clusters"][0]["cluster"]
    cluster["server"] = cluster["server"].replace("http:", "https:")
    cluster["certificate-authority-data"] = "YWJj"
    for content, cause in (
        (b"token: hunter2: [", "invalid YAML at line 1"),
        (b"\xff\xfea\0", "kubeconfig is unreadable"),
        (b"[1]", "kubeconfig is unreadable"),
        (yaml.safe_dump(config).encode(), "certificate"),
    ):
        server.kubeconfig.write_bytes(content)
        answer = await run("status")
        assert (answer.exit_code, cause in answer.output) == (3, True), answer.output
        assert "hunter2" not in answer.output


async def test_bad_numbers(run):
    assert (await run("status", "--request-timeout", "nan")).exit_code == 2
    answer = await run("logs", "zone", "--server", "9" * 5000)
    assert (answer.exit_code, answer.output[:6]) == (3, "error:")
