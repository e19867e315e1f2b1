"""Data migrations that only the databases of earlier releases need."""
