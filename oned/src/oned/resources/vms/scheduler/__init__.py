"""Places pending VMs: ``scheduling`` reads the zone, and ``choice`` picks host and datastore."""
