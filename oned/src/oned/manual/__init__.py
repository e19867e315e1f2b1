"""Provides the manual that is installed with the programs.

``pages`` finds the Markdown files, and ``attachments`` the files that they link to. ``outline``
parses a page into a tree, and ``plain_text`` lays that tree out for a terminal. The web console
builds its elements from the same tree.
"""


def cite(page: str) -> str:
    """Return the quoted command that opens ``page``, which is ``PAGE`` or ``PAGE#section``.

    Messages refer to the manual only in this form, which the web console turns into a link. The
    agent and the operator cannot import this function, and spell out the same words.
    """
    return f"'onezone manual {page}'"
