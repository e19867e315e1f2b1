"""Lists your VMs over verified HTTPS, after 'onezone connect' and 'oneuser login'.

See docs/how-to/clients.md.
"""

from pathlib import Path
from urllib.parse import urlsplit

import pyone

settings = Path.home() / ".one"
endpoint = (settings / "one_endpoint").read_text().strip()
url = urlsplit(endpoint)
authority = settings / "trusted" / f"{url.hostname}_{url.port or 443}" / "ca.crt"

one = pyone.OneServer(
    endpoint,
    session=(settings / "one_auth").read_text().strip(),
    timeout=30,
    # No CA is saved for a zone that the system's CAs verify.
    https_verify=str(authority) if authority.exists() else True,
)
for vm in one.vmpool.info(-2, -1, -1, -1).VM:
    print(vm.ID, vm.NAME)  # noqa: T201
