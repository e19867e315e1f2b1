"""Three federated zones in one simulation. Each is a ``World``, and keeps all rules of a zone.

link           the calls between zones, in place of the TLS port
archive        what a standby follows, in place of the archive's files
copies         the first content of a restored zone or a standby
world          a zone whose servers run the shipped ``Federation``
history        the records that masters have written, and which of them a zone may lose
rights         the rules about logins, certificates and owners
judge          applies all rules to each entry, and to the clients' writes
users          clients that change shared objects through any zone
administrator  joins zones, and answers those that wait
trial          restores zones, and waits until they agree
faults         partitions between zones, promotions, and the faults of a zone
recoveries     restores, standbys, leaving, expelling and new keys
run            one seed
"""
