"""Plans how a zone gets its database: created empty, imported, restored or rebuilt."""
