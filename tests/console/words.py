"""Finds API words, bare IDs and negative numbers in what a page shows."""

import re
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from playwright.sync_api import Page

_ABBREVIATIONS = (
    "AAAA|CIDR|DHCP|HTTP|HTTPS|ICMP|JSON|LDAP|NUMA|OIDC|QEMU|SCSI|SATA|UEFI|BIOS|VLAN|VXLAN|YAML"
)
_NOUNS = "VM|image|network|datastore|host|template|cluster|user|group|router|reservation|job"
_FAULTS = {
    "an API word": re.compile(
        rf"\b[A-Z][A-Z\d]*_[A-Z\d_]+\b|\b(?!(?:{_ABBREVIATIONS})\b)[A-Z]{{4,}}\b|\bIP[46]\b"
        r"|\bone\.\w+\.\w+|(?<!\S)--[a-z]+|(?i:\b(?:prolog|epilog|hotplug|saveas|resched|poweroff)\b)"
    ),
    "a bare ID": re.compile(
        rf"(?i:\b(?:{_NOUNS})s?:? \[?\d+\b(?![.:-]\d))|^#\d+|\b\d+ \d\d-[A-Z][a-z]{{2}} \d"
    ),
    "a negative number": re.compile(r"(?<![\w.:/-])-\d+\b"),
}

# Commands, code and a template's text are quoted as they are. So is the ID below a name.
_TEXTS = """(skipped) => {
  const root = document.querySelector("dialog[open]") ?? document.body;
  const quoted = ["pre, code, .mono, textarea, .prose, .manual, .log", ...skipped].join();
  const isId = (it) => it.matches("small") && /^#\\d/.test(it.textContent) && it.previousSibling;
  const own = [...root.querySelectorAll("*")].filter((it) => !it.closest(quoted) && !isId(it));
  return own.flatMap((it) => [
    [...it.childNodes].map((node) => node.data ?? " … ").join(""),
    it.matches("input[type=number], input[type=text]") && it.value,
    it.placeholder,
  ]).filter(Boolean);
}"""


# Lab hosts report this machine's processor, whose name may be in capitals.
_PROCESSORS = set(re.findall(r"(?m)^model name\s*: (.+)", Path("/proc/cpuinfo").read_text()))


def faults(text: str) -> list[str]:
    return [
        f"{kind}, {found[0]!r}, in {text[:200]!r}"
        for kind, pattern in _FAULTS.items()
        if (found := pattern.search(text))
    ]


def of_page(page: Page, *skipped: str) -> list[str]:
    """Check the open dialog, or else the page, except for the ``skipped`` selectors."""
    texts = page.evaluate(_TEXTS, list(skipped))
    return [
        fault for text in dict.fromkeys(texts) if text not in _PROCESSORS for fault in faults(text)
    ]
