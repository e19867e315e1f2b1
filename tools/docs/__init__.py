"""Builders of the generated reference pages. ``pages.PAGES`` lists them."""
