"""Reads OpenNebula's rows from an SQLite file, an SQL dump or a MySQL server. All read-only."""
