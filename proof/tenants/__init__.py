"""Random users make random calls on all resources, while leaders die."""
