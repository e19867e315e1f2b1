"""The building blocks from which the programs in ``oned.cli.programs`` are declared.

A ``Program`` consists of the *columns* of its ``list`` command, the *CLI sections* of its ``show``
command, and further commands that call API methods. A *CLI fact* is one ``NAME : value`` line of a
section. A ``Value`` is a function that formats a cell or a fact from an object's XML.
``oned.cli.toolkit`` turns these declarations into click commands.

Begin with ``program``, then ``parameters`` and ``values``. The other modules hold declarations that
several programs share. The package imports no resource, so that commands start quickly.
"""
