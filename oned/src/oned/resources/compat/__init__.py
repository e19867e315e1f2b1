"""Data migrations that only the databases of earlier releases need.

A data migration whose end a decision must wait for is beside that decision instead.
"""
