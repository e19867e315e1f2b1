"""Decisions that reach several resources when a host answers, fails or changes its cluster."""
