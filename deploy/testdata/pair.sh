#!/bin/bash
# Steps of keepalived_test.go, each run on a host of hosts.sh: pair.sh STEP [ARGUMENT...]
set -eu
vip=192.168.2.240
case $1 in
serve) # PRIORITY
	hostname >/var/www/html/index.html
	cat >/etc/keepalived/check.sh <<-E
		#!/bin/sh
		systemctl --quiet is-active nginx || systemctl start nginx || systemctl stop keepalived
	E
	printf '#!/bin/sh\necho "$(hostname) $*" >>/root/notified\n' >/etc/keepalived/notify.sh
	chmod 755 /etc/keepalived/*.sh
	cat >/etc/keepalived/keepalived.conf <<-E
		global_defs {
		    script_user root
		}
		vrrp_script nginx {
		    script /etc/keepalived/check.sh
		    interval 2
		    timeout 20
		    weight -20
		}
		vrrp_instance WEB {
		    interface eth0
		    virtual_router_id 51
		    priority $2
		    advert_int 1
		    virtual_ipaddress {
		        $vip/24
		    }
		    track_script {
		        nginx
		    }
		    notify /etc/keepalived/notify.sh
		    notify_stop "/etc/keepalived/notify.sh stop"
		}
	E
	# With Debian's unit, systemd may kill the real keepalived's notify_stop.
	sed -i '/^Type=/a KillMode=mixed' /lib/systemd/system/keepalived.service
	systemctl daemon-reload
	echo 'DAEMON_ARGS=--log-detail' >>/etc/default/keepalived
	systemctl enable --now nginx keepalived
	;;
await) # HOST
	timeout 60 sh -c "until curl -sm1 $vip | grep -x $2; do sleep 0.1; done"
	;;
begin)
	rm -f /run/end
	systemd-run --unit client sh -c "until [ -e /run/end ]; do curl -sm3 $vip || echo lost; sleep 0.05; done >/run/answers"
	;;
end) # HOST, which must have given every answer
	touch /run/end
	while systemctl --quiet is-active client; do sleep 0.1; done
	sort /run/answers | uniq -c
	[ "$(sort -u /run/answers)" = "$2" ]
	;;
repack) # the installed keepalived, as keepalived.deb
	mkdir -p /tmp/deb/DEBIAN
	cd /tmp/deb
	cp --parents /usr/sbin/keepalived /usr/share/snmp/mibs/KEEPALIVED-MIB.txt /lib/systemd/system/keepalived.service /etc/default/keepalived .
	sed -i '$d' etc/default/keepalived
	echo /etc/default/keepalived >DEBIAN/conffiles
	for script in preinst postinst prerm postrm; do cp "/var/lib/dpkg/info/keepalived.$script" "DEBIAN/$script"; done
	dpkg-query -s keepalived | sed '/^Status:/d; /^Conffiles:/d; /^ \//d' >DEBIAN/control
	dpkg-deb -Znone -b . /root/keepalived.deb
	;;
repack-rpm) # the same as keepalived.rpm, which rpm then takes for installed
	mkdir -p /etc/sysconfig
	touch /etc/sysconfig/keepalived
	files="/usr/sbin/keepalived /usr/lib/systemd/system/keepalived.service"
	cat >/tmp/spec <<-E
		Name: keepalived
		Version: 2.2.7
		Release: 1
		Summary: keepalived
		License: GPL-2.0-or-later
		AutoReqProv: no
		%description
		%install
		cp --parents $files /etc/sysconfig/keepalived /etc/keepalived/keepalived.conf %{buildroot}
		: >%{buildroot}/etc/keepalived/keepalived.conf
		%preun
		[ \$1 != 0 ] || systemctl --no-reload disable --now keepalived.service || :
		%files
		${files/ /$'\n'}
		%dir /etc/keepalived
		%config(noreplace) /etc/sysconfig/keepalived
		%config(noreplace) /etc/keepalived/keepalived.conf
	E
	rpmbuild -bb --quiet -D '_rpmdir /root' -D '_rpmfilename keepalived.rpm' -D '__os_install_post %nil' /tmp/spec
	rpm -i --justdb --nodeps keepalived.rpm
	echo 'KEEPALIVED_OPTIONS=--log-detail' >/etc/sysconfig/keepalived
	;;
swap) # FILE NAME: installs one package and erases another in one transaction, as dnf does
	/usr/bin/python3 - "$2" "$3" <<'E'
import os, rpm, sys
ts = rpm.TransactionSet()
ts.setVSFlags(rpm.RPMVSF_MASK_NOSIGNATURES)
fd = os.open(sys.argv[1], os.O_RDONLY)
ts.addInstall(ts.hdrFromFdno(fd), "new", "i")
ts.addErase(next(ts.dbMatch("name", sys.argv[2])))
ts.order()
def callback(what, *_):
    if what == rpm.RPMCALLBACK_INST_OPEN_FILE:
        os.lseek(fd, 0, 0)
        return fd
problems = ts.run(callback, None)
sys.exit(None if problems is None else f"failed: {problems}")
E
	;;
esac
