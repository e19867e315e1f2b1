"""Builds what is distributed: images, Debian packages, the chart, the plugin, and whole releases.

`release` writes dist/, and `publish` pushes it. Downloads are cached in build/.
"""
