"""A host's restic keeps backups in a real S3 server, over https."""

import pytest

from oned.agent.errors import Failed
from oned.agent.linux import repositories as linux
from oned.resources.datastores import Datastore, repositories
from oned.template import Template
from tests.s3.server import REGION

pytestmark = pytest.mark.integration


def archive(s3, settings, vm="7"):
    given = f"RESTIC_BACKEND=S3 RESTIC_S3_ENDPOINT={s3.endpoint}/ RESTIC_S3_BUCKET=vault"
    given += f" RESTIC_S3_REGION={REGION} RESTIC_S3_FORCE_PATH_STYLE=YES RESTIC_CONNECTIONS=2"
    template = Template.parse(f"{given} {settings}")
    found = repositories.repository(Datastore(name="s3", ds_mad="restic", template=template), vm)
    found["store"]["bucket"] |= {"access_key": s3.access_key, "secret_key": s3.secret_key}
    return linux.facet()({**found, "password": "secret"}, None)


async def test_a_backup_is_stored_after_an_interrupted_init(secure_s3, tmp_path):
    secure_s3.bucket("vault")
    (keys := secure_s3.directory / "vault/7/keys").mkdir(parents=True)
    (left := keys / ("0" * 64)).write_text("the key of another init")
    (staged := tmp_path / "staged").mkdir()
    (staged / "disk.0.0").write_bytes(b"data")
    with pytest.raises(Failed, match="See RESTIC_S3_CACERT"):
        await archive(secure_s3, "").space()

    trusting = archive(secure_s3, f"RESTIC_S3_CACERT={secure_s3.authority}")
    assert await trusting.labels() == {}
    source = await trusting.store(str(staged), "abcdef", 7)
    assert not left.exists()
    careless = archive(secure_s3, "RESTIC_S3_INSECURE_TLS=YES")
    assert await careless.read(source, "disk.0.0") == "data"
    assert await careless.labels() == {source: "abcdef"}
    written = int((staged / "disk.0.0").stat().st_mtime)
    assert await careless.stat(source) == {"disk.0.0": (4, written)}
    for vm in range(1000, 2001):  # more than a page
        (other := secure_s3.directory / f"vault/{vm}").mkdir()
        (other / "config").touch()
    directories = await archive(secure_s3, "RESTIC_S3_INSECURE_TLS=YES", "").directories()
    assert sorted(map(int, directories)) == [7, *range(1000, 2001)]

    (keys.parent / "config").unlink()
    with pytest.raises(Failed, match="has data, but no restic config"):
        await trusting.store(str(staged), "abcdef", 7)
    assert list(keys.iterdir()), "the key of a damaged repository must stay"
