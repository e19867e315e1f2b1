"""The steps of a call, which ``oned.api.dispatcher`` runs in this order.

``parse``, ``authenticate``, ``route``, ``execute``, ``answer``. ``request`` has the values that
pass between them, and ``system`` the methods that take no session.
"""
