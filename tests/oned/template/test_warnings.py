"""Warnings fit into an attribute and into HTTP headers, whatever they quote."""

from oned.template import warnings


def test_each_warning_is_one_line_and_is_given_once():
    assert warnings.joined(["a"], ["b\r\nc", "a", "b c"]) == ["a", "b c"]
    assert len(warnings.joined((), map(str, range(1000)))) == warnings.MOST


def test_headers_are_ascii_and_read_back():
    lines = ['NÄME "x" \\ has no effect.', "\x1b[2J"]
    headers = warnings.to_headers(lines)
    assert all(it.isascii() and it.isprintable() for it in headers)
    assert warnings.from_headers(['110 proxy "stale"', '299 - "cut', *headers]) == lines


def test_headers_fit_the_buffer_of_a_proxy():
    headers = warnings.to_headers(warnings.joined((), (f"{n} {'x' * 999}" for n in range(99))))
    assert sum(len(f"Warning: {it}\r\n") for it in headers) < 3200
    assert warnings.from_headers(headers)[-1] == "There are more warnings."
