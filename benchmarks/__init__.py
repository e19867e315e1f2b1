"""Benchmarks of `oned`, compared with similar systems on the same machine in the same run."""
