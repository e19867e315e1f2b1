"""The zone itself: its servers, its database, and its activation after an import or restore."""
