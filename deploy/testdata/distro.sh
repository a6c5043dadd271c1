#!/bin/bash
# Gives a host of hosts.sh a distribution with a repository that has keepalived: distro.sh STEP [ARGUMENT...]
# The deb is Debian's, with its scripts. The rpm has the same program, with the unit, scriptlets and preset that are
# usual on RHEL 8.
set -eu
tree=/srv/tree repo=/srv/repo
format=$(cat /srv/format 2>/dev/null) || true
export DEBIAN_FRONTEND=noninteractive

deb_tree() {
	# With Debian's unit, systemd may kill the real keepalived's scripts at a stop, which makes it no reliable control.
	sed -i '/^Type=/a KillMode=mixed' /lib/systemd/system/keepalived.service
	cp -P --parents /usr/sbin/keepalived /usr/bin/genhash /usr/share/snmp/mibs/KEEPALIVED-MIB.txt \
		/lib/systemd/system/keepalived.service /etc/default/keepalived $tree
	install -D /srv/keepalived.init $tree/etc/init.d/keepalived
	mkdir $tree/DEBIAN
	printf '%s\n' /etc/default/keepalived /etc/init.d/keepalived >$tree/DEBIAN/conffiles
	for script in preinst postinst prerm postrm; do cp "/var/lib/dpkg/info/keepalived.$script" "$tree/DEBIAN/$script"; done
	dpkg-query -s keepalived | sed '/^Status:/d; /^Conffiles:/d; /^ \//d' >$tree/DEBIAN/control
	rm -f /etc/apt/sources.list.d/*
	echo "deb [trusted=yes] file:$repo ./" >/etc/apt/sources.list
}

deb_publish() {
	sed -i "s/^Version: .*/Version: 1:2.2.7-$1/" $tree/DEBIAN/control
	dpkg-deb -Znone -b $tree $repo/keepalived.deb
	{
		cat $tree/DEBIAN/control
		echo "Filename: keepalived.deb"
		echo "Size: $(stat -c %s $repo/keepalived.deb)"
		echo "SHA256: $(sha256sum <$repo/keepalived.deb | cut -d' ' -f1)"
	} >$repo/Packages
	apt-get update
}

rpm_tree() {
	mkdir -p /etc/rpm /etc/yum.repos.d /etc/dnf/vars $tree/{etc/{keepalived,sysconfig},usr/{libexec/keepalived,lib/systemd/system}}
	printf '%s\n' '%_dbpath /var/lib/rpm' '%_topdir /tmp/rpmbuild' '%__os_install_post %nil' '%_build_id_links none' \
		'%_binary_payload w0.ufdio' >/etc/rpm/macros
	printf '[main]\ngpgcheck=0\nplugins=0\n' >/etc/dnf/dnf.conf
	echo 8 >/etc/dnf/vars/releasever
	printf '[distro]\nname=distro\nbaseurl=file://%s\nmetadata_expire=0\n' $repo >/etc/yum.repos.d/distro.repo
	echo 'disable *' >/usr/lib/systemd/system-preset/99-default-disable.preset
	printf '%s\n' 'Name: base' 'Version: 8' 'Release: 1' 'Summary: base' 'License: none' \
		'Provides: /bin/sh system-release(releasever) = 8' %description %files >/tmp/base.spec
	rpmbuild --quiet -bb /tmp/base.spec
	rpm -i /tmp/rpmbuild/RPMS/*/base-*.rpm
	cp -P --parents /usr/sbin/keepalived /usr/bin/genhash /usr/share/snmp/mibs/KEEPALIVED-MIB.txt $tree
	rm /usr/sbin/keepalived /lib/systemd/system/keepalived.service
	echo '# A sample.' >$tree/etc/keepalived/keepalived.conf
	echo 'KEEPALIVED_OPTIONS=' >$tree/etc/sysconfig/keepalived
	printf '%s\n' '[Unit]' After=network-online.target '[Service]' Type=forking PIDFile=/run/keepalived.pid \
		KillMode=process EnvironmentFile=-/etc/sysconfig/keepalived 'ExecStart=/usr/sbin/keepalived $KEEPALIVED_OPTIONS' \
		'ExecReload=/bin/kill -HUP $MAINPID' '[Install]' WantedBy=multi-user.target \
		>$tree/usr/lib/systemd/system/keepalived.service
}

rpm_publish() {
	cat >/tmp/keepalived.spec <<-E
		Name: keepalived
		Version: 2.2.7
		Release: $1
		Summary: keepalived
		License: GPL-2.0-or-later
		AutoReqProv: no
		%description
		%install
		cp -a $tree/. %{buildroot}
		%post
		[ \$1 != 1 ] || systemctl --no-reload preset keepalived.service || :
		systemctl daemon-reload || :
		%preun
		[ \$1 != 0 ] || systemctl --no-reload disable --now keepalived.service || :
		%postun
		[ \$1 = 0 ] || systemctl try-restart keepalived.service || :
		%files
		/usr/sbin/keepalived
		/usr/bin/genhash
		/usr/share/snmp/mibs/KEEPALIVED-MIB.txt
		/usr/lib/systemd/system/keepalived.service
		%dir /etc/keepalived
		%dir /usr/libexec/keepalived
		%config(noreplace) /etc/sysconfig/keepalived
		%config(noreplace) /etc/keepalived/keepalived.conf
	E
	rpmbuild -bb --quiet -D "_rpmdir $repo" -D '_rpmfilename keepalived.rpm' /tmp/keepalived.spec
	createrepo_c --quiet --no-database $repo
}

# publish puts the next version of keepalived into the repository.
publish() {
	echo >>/srv/versions
	"${format}_publish" "$((100 + $(wc -l </srv/versions)))" >/dev/null
}

case $1,$format in
setup,) # FORMAT
	format=$2
	mkdir -p $tree $repo
	echo "$format" >/srv/format
	"${format}_tree"
	publish
	if [ "$format" = deb ]; then
		apt-get install -qqy -o Dpkg::Options::=--force-confmiss keepalived # hosts.sh has deleted its init script
	else
		dnf install -qy keepalived
	fi
	bash "$0" options
	systemctl daemon-reload
	;;
options,deb) echo 'DAEMON_ARGS=--log-detail' >>/etc/default/keepalived ;;
options,rpm) echo 'KEEPALIVED_OPTIONS=--log-detail' >/etc/sysconfig/keepalived ;;
upgrade,deb) publish && apt-get install -y keepalived ;;
upgrade,rpm) publish && dnf upgrade -y keepalived ;;
install,deb) apt-get install -y --allow-downgrades "./$2"/quorate{,-keepalived}_*.deb ;; # DIRECTORY
install,rpm) dnf install -y --allowerasing "./$2"/quorate{,-keepalived}_*.rpm ;;
add,deb) apt-get install -y -o Dpkg::Options::=--force-confold "$2" ;; # PACKAGE
add,rpm) dnf install -y "$2" ;;
autoremove,deb) rm -f /var/lib/apt/extended_states && apt-mark auto "$2" && apt-get autoremove -y ;; # PACKAGE
autoremove,rpm) dnf mark remove "$2" && dnf autoremove -y ;;
remove,deb) apt-get purge -y "$2" ;; # PACKAGE
remove,rpm) dnf remove -y "$2" ;;
home,deb) bash "$0" add keepalived && apt-get remove -y quorate ;; # the way back that release 0.10.0 documents
home,rpm) dnf swap -y quorate-keepalived keepalived ;;
has,deb) [ "$(dpkg-query -W -f '${db:Status-Status}' "$2")" = installed ] ;; # PACKAGE
has,rpm) rpm -q "$2" ;;
runs,*) # PROGRAM: the service runs it with the host's options, starts at boot, and no switch has left anything behind
	set -x
	pid=$(systemctl show --value -p MainPID keepalived)
	[ "$(readlink "/proc/$pid/exe")" = "/usr/sbin/$2" ]
	[ "$2" = keepalived ] || [ /usr/sbin/keepalived -ef /usr/sbin/clusterd ]
	[ "$2" = clusterd ] || [ ! -L /usr/sbin/keepalived -a ! -e /usr/sbin/keepalived.distrib ]
	[ "$(cat /run/keepalived.pid)" = "$pid" ]
	[ "$(pgrep -xP 1 keepalived)" = "$pid" ]
	grep -qa log-detail "/proc/$pid/cmdline"
	systemctl --quiet is-enabled keepalived
	[ "$(systemctl show --value -p NeedDaemonReload keepalived)" = no ]
	[ -z "$(systemctl cat keepalived | grep zz-quorate; findmnt /etc/keepalived/keepalived.conf; dpkg --audit | grep "keepalived  ")" ]
	[ "$2" = clusterd ] || [ -z "$(systemctl cat keepalived | grep quorate; dpkg-divert --list '*keepalived*')" ]
	[ "$2" = clusterd ] || [ ! -e /etc/dpkg/dpkg.cfg.d/quorate-keepalived ]
	;;
*) exit 2 ;;
esac
