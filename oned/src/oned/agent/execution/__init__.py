"""Carries out an order once, whatever dies: the journal, its locks, and the leader's token."""
