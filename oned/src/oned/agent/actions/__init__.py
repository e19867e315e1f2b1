"""Host actions. Each module has ``ACTIONS``: its ``oned.agent.action.Action`` objects by name."""
