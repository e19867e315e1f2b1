"""Users, groups and their quotas as they are stored. Their methods are in ``oned.resources``."""
