"""The CAs of the zones whose URLs a test has asked for, and clients that verify with them."""

import atexit
import shutil
import ssl
import tempfile
import xmlrpc.client
from pathlib import Path
from urllib.parse import urlsplit

import pyone

_FOLDER = tempfile.mkdtemp(prefix="e2e-trust-")
atexit.register(shutil.rmtree, _FOLDER, ignore_errors=True)


def learn(url: str, authority: bytes) -> str:
    """Trust these PEM certificates at the URL's host and port, and return the URL."""
    Path(file(url)).write_bytes(authority)
    return url


def file(url: str) -> str:
    """Return the path of the CAs for a URL."""
    return f"{_FOLDER}/{urlsplit(url).netloc}.crt"


def context(url: str) -> ssl.SSLContext | None:
    """Return the context that verifies a URL's server, or None for plain HTTP."""
    return ssl.create_default_context(cafile=file(url)) if url.startswith("https:") else None


def proxy(url: str) -> xmlrpc.client.ServerProxy:
    """Return the standard library's client."""
    return xmlrpc.client.ServerProxy(url, context=context(url))


def one(url: str, session: str) -> pyone.OneServer:
    """Return pyone's client."""
    return pyone.OneServer(url, session=session, https_verify=file(url))
