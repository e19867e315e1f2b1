"""The base class of stored objects, with their names and XML bodies."""
