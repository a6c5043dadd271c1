#!/bin/sh
# Prints the state of this host as JSON, and changes nothing.
set -eu
state=/var/lib/quorate
if [ "$(id -u)" != 0 ]; then # an unreadable state directory would look like a fresh host
	echo "the quorate role needs root: set become: true" >&2
	exit 1
fi
holds() { if "$@" >/dev/null 2>&1; then echo true; else echo false; fi; }
# With this file, keepalived.service is only the switch for a member's VIPs, and must stay enabled.
keepalived_is() { [ ! -e $state/follows-keepalived ] && systemctl "is-$1" keepalived; }
json() { if out=$("$@" 2>/dev/null); then printf '%s\n' "$out"; else echo '{}'; fi; }

format=rpm
if grep -Eqs '^ID(_LIKE)?=.*(debian|ubuntu)' /etc/os-release; then format=deb; fi
cat <<END
{
"node": $(json cat $state/node.json),
"format": "$format",
"arch": "$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')",
"installed": $(json clusterctl version -o json),
"active": $(holds systemctl is-active clusterd),
"enabled": $(holds systemctl is-enabled clusterd),
"keepalived_active": $(holds keepalived_is active),
"keepalived_enabled": $(holds keepalived_is enabled),
"has_policy_block": $(holds grep '^# BEGIN quorate_policy' /etc/quorate/policy),
"has_store": $(holds test -e $state/raft),
"removed": $(holds test -e $state/removed.json)
}
END
