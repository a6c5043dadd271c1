#!/bin/sh
# systemctl on a host of a lab, where systemd is not: starts and stops clusterd and other daemons
# whose program has the name of their unit.
verb='' units='' now='' signal=TERM
while [ $# -gt 0 ]; do
	case $1 in
	--now) now=1 ;;
	-s) signal=$2 && shift ;;
	-*) ;;
	*) if [ -n "$verb" ]; then units="$units ${1%.service}"; else verb=$1; fi ;;
	esac
	shift
done
pidof() {
	case $1 in
	clusterd) cat /run/quorate/clusterd.pid 2>/dev/null ;;
	keepalived) cat /run/keepalived.pid 2>/dev/null ;;
	*) cat "/run/$1.pid" 2>/dev/null ;; # most others
	esac
}
runs() {
	pid=$(pidof "$1") && kill -0 "$pid" 2>/dev/null
}
start() {
	runs "$1" && return
	"$1" || exit 1
	# systemd waits until clusterd says that it is ready. Without a cluster it waits itself, for init or join.
	i=0
	while [ "$1" = clusterd ] && [ -e /var/lib/quorate/node.json ] && [ $i -lt 100 ]; do
		clusterctl status --check >/dev/null 2>&1
		[ $? = 3 ] || break
		sleep 0.1
		i=$((i + 1))
	done
}
stop() {
	runs "$1" || return
	kill "-$signal" "$pid"
	kill -CONT "$pid" 2>/dev/null # as systemd does, for one that was stopped
	while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
}
for unit in $units; do
	case $verb in
	start) start "$unit" ;;
	stop) stop "$unit" ;;
	restart) stop "$unit" && start "$unit" ;;
	enable) [ -z "$now" ] || start "$unit" ;;
	disable) [ -z "$now" ] || stop "$unit" ;;
	reload) runs "$unit" && kill -HUP "$pid" ;;
	kill) runs "$unit" && kill "-$signal" "$pid" $(pgrep -P "$pid") ;;
	is-active | status)
		if runs "$unit"; then echo active; else echo inactive && exit 3; fi
		;;
	*) echo "systemctl: this lab does not support \"$verb\"" >&2 && exit 1 ;;
	esac
done
exit 0
