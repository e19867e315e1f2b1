"""Writes the sealed records of VMs beside their disks, and answers the survey."""
