"""Keeps each VM's record beside its disks current.

agenda  decides which records are due, from the changes of rows
writer  sends them to hosts, and attaches them to orders
"""
