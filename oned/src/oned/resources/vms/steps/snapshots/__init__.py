"""Code that disk resize, save-as, disk snapshots and system snapshots share.

Begin with ``change``.

records   sizes and snapshots in a VM and its persistent images
checks    refusals for lack of space, rights or capabilities
change    the base of operations on one disk
methods   declares and starts the API methods
"""
