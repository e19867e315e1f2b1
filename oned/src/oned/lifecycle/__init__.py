"""The life cycle of a VM as data: its ``states``, and the ``table`` of transitions between them."""
