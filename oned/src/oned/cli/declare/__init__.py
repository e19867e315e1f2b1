"""The columns, sections and commands from which ``oned.cli.programs`` are declared.

Plain data. It imports no resource, so that commands start quickly.
"""
