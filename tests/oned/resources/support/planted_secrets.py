"""Templates with a secret in every kind of place. Each secret begins with ``MARK``."""

import re

MARK = "hush"
FORMER = "bygone"
"""Begins the texts that a VM's former owner leaves only in its past."""

MACHINE = """
CPU = 0.5  MEMORY = 128  LABELS = shop  DESCRIPTION = payroll
GRAPHICS = [ TYPE = vnc, LISTEN = 0.0.0.0, PASSWD = "hush-vnc-beyond-eight-bytes" ]
USER_INPUTS = [ FIRST = "O|password|First| |hush-default", SECOND = "O|text64|Second" ]
FIRST = hush-answer  SECOND = hush-text  DB_PASSWORD = hush-named  COPIED = hush-copied
WORD = hush-in-a-script  APP = [ API_KEY = hush-item, COLOUR = blue ]
CONTEXT = [
  NETWORK = YES, SET_HOSTNAME = web, USER_DATA = hush-data,
  START_SCRIPT = "echo hush-script $FIRST --key=$WORD",
  CRYPTED_PASSWORD = hush-crypted, ANY_NAME = hush-any, COPY = "$COPIED" ]
"""
ROUTER = "NAME = gate  KEEPALIVED_PASSWORD = hush-keepalived"


def found(text: object, mark: str = MARK) -> set[str]:
    """Return the planted texts in an answer."""
    return set(re.findall(rf"{mark}[\w-]*", str(text)))
