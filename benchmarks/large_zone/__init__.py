"""`make bench WHAT=scale`: 1,250 dummy hosts and 20,000 VMs, compared with an earlier commit."""
