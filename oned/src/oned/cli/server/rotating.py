"""``oned pki rotate``: advances the replacement of the CA, and says what to do next."""

from datetime import UTC, datetime
from pathlib import Path

from oned.base.errors import PeerError
from oned.cli.terminal import echo
from oned.net import pki
from oned.net.pki import rotation

_STAGES = {
    pki.Stage.TRUSTED: "Stage 1 of 3: a new CA is trusted beside the old one.",
    pki.Stage.ISSUING: "Stage 2 of 3: the new CA issues; the old one's key is gone.",
    pki.Stage.ALONE: "Stage 3 of 3: the new CA alone is trusted.",
}


def rotate(directory: Path, lost: Path | None) -> None:
    """Advance the rotation of the CA in ``directory`` by one stage, and print the next steps.

    If ``lost`` is the certificate of a CA whose key is lost, begin a rotation without that key.
    """
    if lost is not None:
        stage = rotation.replace_lost(directory, lost)
    elif (directory / pki.AUTHORITY_KEY).exists():
        rotation.endorse_next(directory)
        stage = pki.rotate(directory)
    else:
        raise PeerError(
            f"{directory / pki.AUTHORITY_KEY} is missing: run this as root on the CA's server. If"
            " the key is lost, add --lost /etc/one/peers/ca.crt"
        )
    echo(_STAGES[stage])
    certificate = pki.load_authority(directory).certificate
    if certificate.not_valid_after_utc <= datetime.now(UTC):
        echo(f"The old one has expired, so run this command again now. {pki.clock_advice()}.")
        return
    option = f" --trust {pki.fingerprint(certificate)}" if lost else ""
    if lost:
        echo("Start the CA's port here: systemctl restart opennebula-ca")
    echo(f"Now, on every running server:\n  oned pki renew{option}")
    echo("Without 'oned pki serve', copy ca.crt to them instead; in stage 2 with the files of")
    echo(f"  oned pki server NAME --ca {directory} --out DIRECTORY")
    echo("and of 'oned pki api', if used.")
    if stage is not pki.Stage.ISSUING:
        echo(f"Give {directory / pki.AUTHORITY_CERTIFICATE} to the HTTPS clients.")
    if stage is not pki.Stage.ALONE:
        echo("Then run 'oned pki rotate' again.")
