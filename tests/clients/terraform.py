"""Runs Terraform with the provider in ``TERRAFORM_PROVIDER_DIR``, without reaching a registry."""

import os

import pytest

PROVIDER = os.environ.get("TERRAFORM_PROVIDER_DIR")

needed = pytest.mark.skipif(not PROVIDER, reason="TERRAFORM_PROVIDER_DIR does not name a provider")


def variables(folder, name, password):
    """Return Terraform's environment for a login. Its settings are written into ``folder``."""
    (settings := folder / "terraformrc").write_text(
        f'provider_installation {{\n dev_overrides {{ "OpenNebula/opennebula" = "{PROVIDER}" }}\n}}'
    )
    return {
        "TF_CLI_CONFIG_FILE": str(settings),
        "CHECKPOINT_DISABLE": "1",  # Terraform would look for updates.
        "OPENNEBULA_USERNAME": name,
        "OPENNEBULA_PASSWORD": password,
    }
