"""Draws the systems' write rates as the SVG picture of the page on performance."""

from collections.abc import Iterator
from html import escape

from benchmarks.plan import Values
from benchmarks.systems import dqlite, etcd, pysyncobj
from benchmarks.systems.oned import Oned, OnedWithMariaDB
from lab.results import ROOT

PATH = ROOT / "docs/images/writes.svg"

_OURS = (Oned.name, OnedWithMariaDB.name)
_SYSTEMS = (*_OURS, etcd.NAME_JSON, etcd.NAME_GRPC, dqlite.NAME, pysyncobj.NAME_TUNED)
_PANELS = {1: "Writes a second, 1 client", 64: "Writes a second, 64 clients"}
_NAMES, _PANEL, _BAR, _ROW, _TOP = 200, 280, 200, 28, 40
"""In pixels: the widths of the names, a panel and its longest bar; a row's height; the titles'."""


def draw(values: Values) -> str:
    """Return one panel for each number of clients, with the systems that were measured."""
    systems = [it for it in _SYSTEMS if all(f"writes {it} {n}" in values for n in _PANELS)]
    width, height = _NAMES + _PANEL * len(_PANELS), _TOP + _ROW * len(systems) + 10
    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    font = 'font-family="sans-serif" font-size="14" fill="#1f2328"'
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} {font}>',
        '<rect width="100%" height="100%" fill="#fff"/>',
    ]
    for row, name in enumerate(systems):
        parts.append(_text(_NAMES - 10, row, name, 'text-anchor="end"'))
    for number, (clients, title) in enumerate(_PANELS.items()):
        left = _NAMES + _PANEL * number
        parts.append(_text(left, -1, title, 'font-weight="bold"'))
        parts += _bars(left, {name: values[f"writes {name} {clients}"] for name in systems})
    return "\n".join([*parts, "</svg>"])


def _bars(left: int, rates: dict[str, float]) -> Iterator[str]:
    for row, (name, rate) in enumerate(rates.items()):
        length = round(_BAR * rate / max(1, *rates.values()))
        colour = "#0b62a4" if name in _OURS else "#a8b1ba"
        top = _TOP + _ROW * row
        yield f'<rect x="{left}" y="{top}" width="{length}" height="20" fill="{colour}"/>'
        yield _text(left + length + 6, row, f"{rate:,.0f}")


def _text(x: int, row: int, text: str, style: str = "") -> str:
    return f'<text x="{x}" y="{_TOP + _ROW * row + 15}" {style}>{escape(text)}</text>'
