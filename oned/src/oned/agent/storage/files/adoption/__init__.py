"""Takes over the files of OpenNebula's VMs and images in place, without disturbing a guest."""
