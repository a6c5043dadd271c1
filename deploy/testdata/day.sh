#!/bin/bash
# Steps of secondday_test.go, each run on a host of hosts.sh: day.sh STEP [ARGUMENT...]
set -eu
case $1 in
nginx) # PAGE
	echo "$2" >/var/www/html/index.html
	systemctl enable --now nginx
	;;
real-time) # A real host grants it by the unit's LimitRTPRIO, which systemd cannot raise without CAP_SYS_RESOURCE.
	if ! ulimit -r 99 2>/dev/null; then
		mkdir -p /etc/systemd/system/clusterd.service.d
		printf '[Service]\nCapabilityBoundingSet=CAP_SYS_NICE\n' >/etc/systemd/system/clusterd.service.d/real-time.conf
	fi
	;;
name) # HOSTNAME
	echo "$2" >/etc/hostname
	hostname "$2"
	;;
booted)
	[ ! -e /run/before ] && systemctl --quiet is-active multi-user.target
	;;
save) # what the manual says to copy to a new director
	tar -cf copied.tar -C / --ignore-failed-read etc/quorate/policy usr/local/bin/{check-nginx,notify} 2>/dev/null
	;;
restore)
	tar -xf copied.tar -C /
	;;
begin) # VIP, on the client
	rm -f /run/end
	systemd-run --quiet --unit client \
		sh -c "until [ -e /run/end ]; do curl -sm3 $2 || echo lost; sleep 0.1; done >/run/answers"
	;;
esac
