#!/bin/sh
# Succeeds if this host may own the VIP, and brings PostgreSQL in line with the cluster variable.
# Each run starts afresh, so the next one finishes whatever a power cut has interrupted.
. /etc/keepalived/postgres-lib.sh
lock

if ! load; then # the owner continues while it has the lease
	[ -e $owner ] || fail "cannot tell which host has the current data without the cluster variable"
	sql -c 'SELECT 1' >/dev/null
	exit
fi

if [ "$me" != "$primary" ] && [ "$me" != "$standby" ]; then
	hold 1
	[ -n "$primary" ] || fail "no primary is recorded: run postgres-admin.sh primary on the current one"
	[ ! -e $data/standby.signal ] || fail "not in sync with $primary: if this lasts, run postgres-admin.sh rebuild"
	stop
	fail "$primary is the primary, and this host's data is stale: run postgres-admin.sh rebuild"
fi

sync=$(sql -c 'SHOW synchronous_standby_names')

if [ "$me" = "$standby" ]; then
	hold 0
	[ -e $owner ] || exit 0
	record "$me" # from here on, the other host is a former primary
fi

# This host is the primary. A listed standby may be promoted at any moment, so a
# primary without the VIP stays on hold until it has taken the standby off the list.
[ -n "$standby" ] || hold 0
peer=
if [ -e $owner ]; then
	peer=$(sql -c "SELECT substr(application_name, 9) FROM pg_stat_replication
		WHERE application_name ~ '^standby:[A-Za-z0-9._][A-Za-z0-9._-]*\$'
		AND application_name <> 'standby:$me' AND state = 'streaming' ORDER BY 1 LIMIT 1")
	is_host "$peer" || peer= # the client chose this name, and it goes into SQL below
	# A move of the VIP ends the standby's connection too, possibly before the notify script has run.
	# The standby must then stay listed, so that it can be promoted.
	[ -n "$peer" ] || [ -z "$standby" ] || has_vip || exit 0
elif [ -n "$standby" ]; then
	[ "$(cat $held)" != 0 ] || give_way # the notify script has not got that far
	[ "$(cat $held)" -le "$(now)" ] || fail "waiting for $standby to take over"
fi

# Commits wait for a standby from before it is listed until after it is taken off the list.
want=${peer:+\"standby:$peer\"}
if [ "$sync" != "$want" ] || [ "${standby:-$peer}" != "$peer" ]; then
	record "$me" || exit 0
	sql -c "ALTER SYSTEM SET synchronous_standby_names = '$want'" -c 'SELECT pg_reload_conf()' >/dev/null
elif [ "$standby" != "$peer" ]; then
	# The setting takes effect when the checkpointer reads it. List the standby once it has all earlier commits.
	lsn=$(sql -c "SELECT pg_current_wal_flush_lsn() FROM pg_stat_activity
		WHERE wait_event IN ('CheckpointerMain', 'CheckpointWriteDelay')")
	sleep 0.2
	synced=$(sql -c "SELECT 1 FROM pg_stat_replication
		WHERE sync_state = 'sync' AND flush_lsn >= nullif('$lsn', '')::pg_lsn")
	[ -z "$synced" ] || record "$me" "$peer" || exit 0
fi

[ ! -e $data/standby.signal ] || sql -c 'SELECT pg_promote(false) WHERE pg_is_in_recovery()' >/dev/null
