"""Records a VM's history, accounting rows, log and ERROR attribute.

Begin with ``transitions``.

transitions  opens history records, and writes the log, warnings and ERROR
events       the start and end of operations in the log; ``lines`` reads them
ledger       the accounting row of each history record
spans        usage as figures, from which bills are computed
notices      temporary messages in ERROR
"""
