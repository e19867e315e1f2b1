"""Plans changes to the servers of an existing zone: their number, pods, volumes and route."""
