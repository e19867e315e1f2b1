"""The judge's checks. Each module has ``after_entry(evidence)``, ``at_rest(evidence)`` or both."""
