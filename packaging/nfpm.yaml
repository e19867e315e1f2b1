# Declares the .deb and the .rpm. tools/artifacts/packages.py fills in the variables, and the folder in which nfpm runs.
name: onezone
version: ${VERSION}
version_schema: none
release: "${REVISION}"
arch: ${ARCHITECTURE}
section: admin
priority: optional
maintainer: The OneZone developers <onezone@localhost>
license: Apache-2.0
description: |-
  OpenNebula front-end that is highly available without other software
  oned serves OpenNebula's XML-RPC API and runs virtual machines on KVM hosts.
  Three or five servers replicate its database with Raft, and the leader has the
  floating IP. The package has its own Python.
conflicts: [opennebula, opennebula-common, opennebula-tools]
# `onehost prepare` and `onezone serversync` run ssh. The server has its own client.
overrides:
  deb:
    depends: [libc6 (>= 2.31), libgcc-s1, libstdc++6, ca-certificates, tzdata, passwd]
    recommends: [openssh-client]
  rpm:
    # Debian calls the last five essential. nightly-backup and the scripts run their programs.
    depends: [glibc >= 2.31, libgcc, libstdc++, ca-certificates, tzdata, shadow-utils, /bin/sh, coreutils, findutils, grep, sed, util-linux]
    recommends: [openssh-clients]

contents:
  - {src: usr/bin/*, dst: /usr/bin/}
  - {src: usr/lib/one, dst: /usr/lib/one, type: tree}
  - {src: usr/share/one, dst: /usr/share/one, type: tree}
  - {src: man/man1/*, dst: /usr/share/man/man1/}
  - {src: man/man8/*, dst: /usr/share/man/man8/}
  - {src: units/*, dst: /usr/lib/systemd/system/}
  - {src: wants, dst: /usr/lib/systemd/system/opennebula.service.wants, type: tree}
  - {src: needrestart.conf, dst: /etc/needrestart/conf.d/onezone.conf, type: config|noreplace}
  # Python and OpenSSL look for time zones and CAs below their own folder.
  # Without a mode, nfpm turns a link to a folder into a folder.
  - {dst: /usr/lib/one/python/share/zoneinfo, src: /usr/share/zoneinfo, type: symlink, file_info: {mode: 0777}}
  - {dst: /usr/lib/one/python/ssl, type: dir}
  - {dst: /usr/lib/one/python/ssl/certs, src: /etc/ssl/certs, type: symlink, file_info: {mode: 0777}}
  - {dst: /usr/lib/one/python/ssl/cert.pem, src: /etc/ssl/certs/ca-certificates.crt, type: symlink, packager: deb}
  - {dst: /usr/lib/one/python/ssl/cert.pem, src: /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem, type: symlink, packager: rpm}

# Each is packaging/maintainer-script.
scripts:
  preinstall: scripts/preinstall
  postinstall: scripts/postinstall
  preremove: scripts/preremove
  postremove: scripts/postremove

# Debian 11's dpkg cannot read zstd, and xz takes minutes to write.
deb:
  compression: gzip:${EFFORT}
rpm:
  compression: gzip:${EFFORT}
  buildhost: localhost
  scripts:
    posttrans: scripts/posttrans
