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
esac
