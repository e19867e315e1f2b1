"""Writes the files that are generated from the source and committed.

Each generator is a module whose ``files()`` yields paths with their text. ``__main__`` lists them.
"""
