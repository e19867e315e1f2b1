"""With this folder as PYTHONPATH, a server founds its zone as release 0.7 did, and holds the level.

That zone has level 8, and its credentials are not protected.
"""

import sys

if "serve" in sys.orig_argv:
    from oned.model.tables import attributes, levels
    from oned.model.tables.entry import Change
    from oned.server import database
    from oned.storage.bootstrap import bootstrap_change

    def as_before(**options):
        change = bootstrap_change(**options | {"key": None, "level": levels.FLOOR})
        return change + Change(attributes.put(*levels.HELD))

    database.bootstrap_change = as_before
