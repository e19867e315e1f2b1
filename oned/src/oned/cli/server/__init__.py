"""The programs that run and administer a server: ``oned`` and ``onedb``.

Begin with ``main``.

main          the commands of ``oned``
options       the options that ``oned`` and ``onedb`` share
pki_commands  the commands of ``oned pki``
bootstrapping ``bootstrap``; ``joining`` and ``inviting`` are alike
steps         executes the plan of these, of ``setup`` and of ``onedb restore``
units         the package's systemd units
enrolment     ``setup``, ``pki serve`` and ``pki renew``
rotating      ``pki rotate``
draining      ``drain``
leading       ``while-leading``
moving        ``move``
resetting     ``reset-admin``
local_*       ``zone`` and ``demo``, which run a local zone
onedb         the commands of ``onedb``
backup_check  verifies a backup with a temporary server
sealer        seals a backup
mysql         accepts the MySQL options of OpenNebula's ``onedb``
"""
