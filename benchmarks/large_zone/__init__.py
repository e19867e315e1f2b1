"""`make bench-scale`: a zone with 1,250 dummy hosts and 20,000 VMs, beside an earlier release."""
