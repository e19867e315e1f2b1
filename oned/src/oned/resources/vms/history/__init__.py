"""What is recorded about a VM: history records, accounting rows, its log and its ERROR."""
