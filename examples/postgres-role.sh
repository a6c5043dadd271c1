#!/bin/sh
# keepalived's notify script: postgres-role.sh INSTANCE DB MASTER|BACKUP|FAULT PRIORITY
owner=/run/postgres-owner # exists while this host owns the VIP
ask() { runuser -u postgres -- psql -qAt -c "$1"; }
case $3 in
MASTER)
	touch $owner
	ask 'SELECT pg_promote() WHERE pg_is_in_recovery()'
	;;
*)
	# Do nothing if this host did not own the VIP, for example at startup.
	[ -e $owner ] || exit 0
	rm $owner
	# Another host now accepts writes, so stop PostgreSQL. Make it a standby before you start it again.
	data=$(ask 'SHOW data_directory') || exit 0 # PostgreSQL is not running
	kill -INT "$(head -n 1 "$data/postmaster.pid")"
	;;
esac
