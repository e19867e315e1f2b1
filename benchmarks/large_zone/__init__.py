"""`make bench WHAT=scale`: a zone that grows to 100,000 VMs on 5,000 dummy hosts."""
