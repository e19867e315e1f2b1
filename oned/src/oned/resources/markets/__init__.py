"""Marketplaces, and their apps as they are stored. ``oned.resources.apps`` publishes images.

An app is an image or template in a marketplace; to *export* it is to create that object in the
zone. The driver ``one`` mirrors a site's list, while users publish to ``http`` and ``s3``.

- ``model``, ``methods``, ``attributes``: the stored objects, API and templates. Begin here.
- ``records``, ``app_texts``: the common methods of apps, and checks of their embedded templates.
- ``listing``, ``monitoring``: parse a site's list, and store what the leader has polled.
- ``exports``, ``keys``: creating an image from an app, and the credentials for S3.
- ``federation``: which zone serves a marketplace.
"""

from oned.resources.markets.methods import register

__all__ = ["register"]
