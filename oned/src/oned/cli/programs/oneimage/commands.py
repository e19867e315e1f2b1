"""The commands of ``oneimage``."""

from oned.cli.programs.oneimage import PROGRAM
from oned.cli.toolkit.builder import build

oneimage = build(PROGRAM)
