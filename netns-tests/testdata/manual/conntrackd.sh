#!/bin/sh
# conntrackd.sh d1|d2: starts conntrackd with the file of docs/conntrackd.md. If it runs already, it starts again with
# an empty kernel table, as after a reboot.
set -e
page=$(dirname "$(readlink -f "$0")")/../../../docs/conntrackd.md
swap='/UDP {/,/}/{s/210$/X/;s/211$/210/;s/X$/211/}'
[ "$1" = d2 ] || swap=
if [ -e /run/conntrackd.lock ]; then
	conntrackd -k
	while [ -e /run/conntrackd.lock ]; do sleep 0.1; done
	conntrack -F
fi
rm -rf /etc/conntrackd
mkdir /etc/conntrackd
sed -n '/^Sync {$/,/^```$/p' "$page" | sed -e '$d' -e "$swap" >/etc/conntrackd/conntrackd.conf
exec setsid -w conntrackd -d
