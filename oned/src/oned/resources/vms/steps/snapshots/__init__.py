"""Code that disk resize, save-as, disk snapshots and system snapshots share.

A *disk snapshot* saves one disk, and a system snapshot the entire VM. Begin with ``change``.

records   sizes and snapshots in a VM and its persistent images
checks    refusals for lack of space, rights or capabilities
change    the base of operations on one disk
methods   declares and starts the API methods
"""
