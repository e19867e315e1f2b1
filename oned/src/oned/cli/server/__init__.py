"""Server administration: ``oned`` (in ``main``), ``onedb``, and local zones."""
