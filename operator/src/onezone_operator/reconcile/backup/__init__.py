"""Plans OneZoneBackups, their schedule and their retention, and reports on them."""
