"""Carries out an order once, despite crashes: the journal, its locks, and the leader's token."""
