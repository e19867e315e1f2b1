"""Attributes that several resources share, such as those that a host inherits from its cluster."""
