"""Completes a VM that was imported from OpenNebula, so that operations can work on it."""
