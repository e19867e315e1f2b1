"""The workloads, one module each. A workload turns a system into tables and measured values."""
