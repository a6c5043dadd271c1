#!/bin/sh
# haproxy.sh NAME: starts HAProxy with the frontend of docs/proxies.md. It answers clients with the name.
# Any other request waits for longer than the check does, as with a slow backend.
set -e
page=$(dirname "$(readlink -f "$0")")/../../../docs/proxies.md
cat >/run/haproxy.cfg <<END
defaults
	mode http
	timeout client 10s
	timeout server 10s
	timeout connect 10s
$(sed -n '/^    frontend web$/,/^$/p' "$page")
	http-request return status 200 content-type text/plain string "$1" if { path / }
	http-request tarpit
END
exec setsid -w haproxy -D -f /run/haproxy.cfg -p /run/haproxy.pid
