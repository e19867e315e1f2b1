"""Marketplaces, and their apps as they are stored. ``oned.resources.apps`` publishes images."""

from oned.resources.markets.methods import register

__all__ = ["register"]
