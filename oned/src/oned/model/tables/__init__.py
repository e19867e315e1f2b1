"""Log entries, SQL statements, and the tables that hold no objects."""
