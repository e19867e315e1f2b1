"""`make publish` with a real registry on loopback, skopeo, Helm and cosign."""

import base64
import dataclasses
import json
import os
import shutil
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from lab import conda
from lab.processes import free_ports
from lab.registry import LoopbackRegistry
from tests.publishing import samples
from tests.publishing.samples import VERSION
from tools import commands
from tools.artifacts import dist, images, publish
from tools.artifacts.registries import Registry

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

PASSWORD_HASH = "$2b$04$KN4GR1/8G6CbzwAPpK5SIO5DxRnYCJLlGd90EGHsgOJWA8AmJPINS"
"""Of the password "secret", by bcrypt."""


@pytest.fixture(scope="module")
def builds(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("builds")
    for architecture in ("amd64", "arm64"):
        samples.build(folder / architecture, architecture)
    return folder


@pytest.fixture
def release(builds: Path, tmp_path: Path) -> Path:
    return shutil.copytree(builds / "amd64", tmp_path / "dist")


@pytest.fixture
def registry(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LoopbackRegistry]:
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))
    server = LoopbackRegistry(tmp_path / "registry", free_ports(1)[0])
    server.start()
    yield server
    server.stop()


@pytest.fixture
def key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PATH", f"{conda.binary('cosign').parent}:{os.environ['PATH']}")
    monkeypatch.setenv("COSIGN_PASSWORD", "unlock")
    for name in ("ours", "theirs"):
        commands.output("cosign", "generate-key-pair", "--output-key-prefix", tmp_path / name)
    return tmp_path / "ours.key"


def run(release: Path, name: str, *options: object) -> None:
    publish.main(["--dist", str(release), "--registry", name, *map(str, options)])


def repositories(registry: LoopbackRegistry) -> list[str]:
    with urllib.request.urlopen(f"http://{registry.address}/v2/_catalog") as answer:
        return json.load(answer)["repositories"]


def inspect(reference: str, *options: str) -> dict:
    url = f"docker://{reference}"
    return json.loads(commands.output("skopeo", "inspect", "--tls-verify=false", *options, url))


def content(folder: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in folder.iterdir()}


def named_images(manifests: str) -> set[str]:
    objects = [each for each in yaml.safe_load_all(manifests) if isinstance(each, dict)]
    (deployment,) = (each for each in objects if each.get("kind") == "Deployment")
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    (default,) = (each for each in container["env"] if each["name"] == "ONEZONE_ONED_IMAGE")
    return {container["image"], default["value"]}


def test_two_architectures_become_one_index(builds: Path, release: Path, registry):
    run(release, f"{registry.address}/team", "--merge", builds / "arm64")
    for target in images.TARGETS:
        reference = f"{registry.address}/team/{target}:{VERSION}"
        index = inspect(reference, "--raw")
        platforms = [each["platform"]["architecture"] for each in index["manifests"]]
        assert platforms == ["amd64", "arm64"]
        assert index["annotations"]["org.opencontainers.image.revision"] == samples.SOURCE.commit
        for architecture in ("amd64", "arm64"):
            pulled = inspect(reference, "--config", f"--override-arch={architecture}")
            archive = dist.verify(builds / architecture).image(target, architecture)
            built = commands.output("skopeo", "inspect", "--config", f"oci-archive:{archive}")
            assert pulled == json.loads(built)
    checked = commands.output("env", "-C", release, "sha256sum", "--check", dist.CHECKSUMS)
    covered = {line.removesuffix(": OK") for line in checked.splitlines()}
    assert covered == content(release).keys() - {dist.CHECKSUMS}
    assert {"onezone_amd64.deb", "onezone_arm64.deb"} < covered


def test_chart_and_manifests_name_the_last_registry(release: Path, registry):
    for name in (f"{registry.address}/first/path", f"127.0.0.1:{registry.port}"):
        run(release, f"{name}/")
        expected = {f"{name}/{target}:{VERSION}" for target in images.TARGETS}
        assert named_images((release / "install.yaml").read_text()) == expected
        for chart in (f"oci://{name}/onezone-operator", dist.verify(release).chart):
            options = ("--plain-http", "--version", VERSION, "--kube-version=1.35")
            assert named_images(commands.output("helm", "template", chart, *options)) == expected


def test_publishing_again_changes_nothing(builds: Path, release: Path, registry, capsys):
    results = []
    for _ in range(2):
        run(release, registry.address, "--merge", builds / "arm64")
        results.append((content(release), capsys.readouterr().out))
    assert results[0] == results[1]
    assert "published without signatures" in results[0][1]


def test_a_version_is_overwritten_only_when_asked(builds: Path, release: Path, registry):
    run(release, registry.address)
    before = content(release)
    with pytest.raises(SystemExit, match="exists with other content"):
        run(release, registry.address, "--merge", builds / "arm64")
    assert content(release) == before
    assert len(inspect(f"{registry.address}/oned:{VERSION}", "--raw")["manifests"]) == 1
    run(release, registry.address, "--merge", builds / "arm64", "--replace=1")
    assert len(inspect(f"{registry.address}/oned:{VERSION}", "--raw")["manifests"]) == 2


def test_only_our_key_verifies_the_signatures(release: Path, registry, key: Path):
    def verifies(verb: str, name: str, *words: object) -> bool:
        options = ("--key", key.with_name(f"{name}.pub"), "--insecure-ignore-tlog")
        return commands.answers("cosign", verb, *options, *words)

    run(release, registry.address, "--key", key)
    for repository in (*images.TARGETS, "onezone-operator"):
        words = ("--allow-http-registry", f"{registry.address}/{repository}:{VERSION}")
        assert verifies("verify", "ours", *words)
        assert not verifies("verify", "theirs", *words)
    words = ("--bundle", release / dist.SIGNATURE, release / dist.CHECKSUMS)
    assert verifies("verify-blob", "ours", *words)
    assert not verifies("verify-blob", "theirs", *words)
    assert not json.loads(words[1].read_text())["verificationMaterial"].get("tlogEntries")

    run(release, f"{registry.address}/unsigned")
    assert not (release / dist.SIGNATURE).exists()


def test_a_key_that_does_not_work_stops_the_push(release: Path, registry, key: Path, monkeypatch):
    with pytest.raises(SystemExit, match=r"absent\.key"):
        run(release, registry.address, "--key", key.with_name("absent.key"))
    monkeypatch.setenv("COSIGN_PASSWORD", "wrong")
    with pytest.raises(SystemExit, match="decryption failed"):
        run(release, registry.address, "--key", key)
    assert repositories(registry) == []


def test_the_login_of_docker_is_used(release: Path, registry, key: Path, tmp_path, monkeypatch):
    """As in the workflow, which also has the key in a variable."""
    (tmp_path / "users").write_text(f"user:{PASSWORD_HASH}\n")
    htpasswd = {"realm": "test", "path": str(tmp_path / "users")}
    registry.start(settings={"auth": {"htpasswd": htpasswd}})
    with pytest.raises(SystemExit, match=f"docker login {registry.address}"):
        run(release, registry.address)
    login = {registry.address: {"auth": base64.b64encode(b"user:secret").decode()}}
    (tmp_path / "docker").mkdir()
    (tmp_path / "docker/config.json").write_text(json.dumps({"auths": login}))
    monkeypatch.setenv("THE_KEY", key.read_text())
    run(release, registry.address, "--key", "env://THE_KEY")
    assert (release / dist.SIGNATURE).exists()


def test_a_registry_that_refuses_leaves_the_release_unchanged(release: Path, registry):
    before = content(release)
    storage = {"inmemory": {}, "maintenance": {"readonly": {"enabled": True}}}
    registry.start(settings={"storage": storage})
    with pytest.raises(SystemExit, match="cannot push"):
        run(release, registry.address)
    registry.stop()
    with pytest.raises(SystemExit, match="connection refused"):
        run(release, registry.address)
    assert content(release) == before


@pytest.mark.parametrize(
    ("damage", "complaint"),
    [
        ("echo >> install.yaml", "install.yaml has changed"),
        ("rm crds.yaml", "crds.yaml is missing"),
        ("mkdir notes", "notes is not part of the release"),
        ("rm SHA256SUMS", "there is no release"),
    ],
)
def test_a_damaged_release_is_not_pushed(release: Path, registry, damage: str, complaint: str):
    subprocess.run(["sh", "-c", damage], cwd=release, check=True)
    with pytest.raises(SystemExit, match=complaint):
        run(release, registry.address)
    assert repositories(registry) == []


def test_only_other_architectures_of_the_commit_merge(release: Path, registry, tmp_path: Path):
    other = dataclasses.replace(samples.SOURCE, commit="b" * 40)
    samples.build(tmp_path / "other", "arm64", other)
    samples.build(tmp_path / "again", "amd64")
    for name, complaint in (("other", "commit bbbb"), ("again", "the same architecture")):
        with pytest.raises(SystemExit, match=complaint):
            run(release, registry.address, "--merge", tmp_path / name)
    assert repositories(registry) == []


@pytest.mark.parametrize(
    "name", ["", "team", "team/x", "https://example.org", "example.org/Team", "example.org/x:1"]
)
def test_a_wrong_name_of_a_registry_is_refused(name: str):
    with pytest.raises(SystemExit, match="must be <host>"):
        Registry.parse(name)


def test_only_loopback_may_use_plain_http():
    names = ("localhost:1/a", "127.0.0.2", "localhost.example.org", "127.0.0.1.example.org/a")
    assert [Registry.parse(name).is_local for name in names] == [True, True, False, False]
