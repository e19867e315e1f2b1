"""The methods and checks that resources share, configured by a ``Resource``."""
