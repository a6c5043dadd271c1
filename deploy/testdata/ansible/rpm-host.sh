#!/bin/sh
# Makes a Debian host look like one that uses rpm, with a database of its own in which /bin/sh is installed.
set -eu
echo ID=rhel >/etc/os-release
mkdir -p /etc/rpm
printf '%s\n' '%_dbpath /var/lib/rpm' '%_topdir /tmp/rpmbuild' >/etc/rpm/macros
printf '%s\n' 'Name: sh' 'Version: 1' 'Release: 1' 'Summary: sh' 'License: none' 'Provides: /bin/sh' \
	%description %files >/tmp/sh.spec
rpmbuild --quiet -bb /tmp/sh.spec
rpm -i /tmp/rpmbuild/RPMS/*/sh-*.rpm
