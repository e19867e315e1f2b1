"""Signs with cosign and a key. No transparency log or other outside service takes part."""

from dataclasses import dataclass
from pathlib import Path

from tools import commands

WITHOUT_SERVICES = ("--yes", "--use-signing-config=false", "--tlog-upload=false")


@dataclass(frozen=True)
class Signer:
    """Has a key in any form that cosign takes: a file, env://NAME or the URI of a KMS."""

    key: str

    def check(self) -> None:
        """Exit unless cosign can use the key."""
        commands.require("cosign")
        if "--use-signing-config" not in commands.output("cosign", "sign", "--help"):
            commands.fail("signing needs cosign 2.6 or later")
        self._cosign("public-key")

    def sign_manifest(self, reference: str, *, is_local: bool) -> None:
        """Sign an image or a chart, and store the signature beside it in the registry."""
        self._cosign("sign", *WITHOUT_SERVICES, f"--allow-http-registry={is_local}", reference)

    def sign_file(self, path: Path, signature: Path) -> None:
        self._cosign("sign-blob", *WITHOUT_SERVICES, "--bundle", signature, path)

    def _cosign(self, verb: str, *words: object) -> None:
        # Without a terminal, cosign takes the password from COSIGN_PASSWORD and does not prompt.
        commands.output("cosign", verb, "--key", self.key, *words, stdin="")
