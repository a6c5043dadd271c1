#!/bin/sh
# postgres-admin.sh primary [--force]   records this host as the primary
# postgres-admin.sh rebuild             replaces this host's data with a copy of the primary's
. /etc/keepalived/postgres-lib.sh

unlisted() {
	load
	[ -n "$primary" ] || fail "no primary is recorded: run postgres-admin.sh primary on the current one"
	[ "$me" != "$primary" ] || fail "$me is the primary: rebuild the other host"
	[ "$me" != "$standby" ] || fail "$me is in sync with $primary, and needs no rebuild"
}

case $* in
primary | 'primary --force')
	lock
	load "${2:-}"
	[ -z "$primary" ] || [ $# = 2 ] || fail "$primary is the primary: add --force to give up the writes that $me lacks"
	record "$me"
	;;
rebuild)
	# The old data stays in place until the copy is complete. After an interruption, run this again.
	# Root must not write there: the user postgres could replace any of these paths with a link.
	unlisted
	as_postgres rm -rf $data.new
	as_postgres pg_basebackup -h $vip -U replicator -D $data.new -R --checkpoint fast
	echo "primary_conninfo = 'host=$vip user=replicator application_name=standby:$me'" |
		as_postgres tee -a $data.new/postgresql.auto.conf >/dev/null
	as_postgres sync $data.new/postgresql.auto.conf
	lock
	unlisted
	[ ! -e $data ] || stop
	record "$primary" # the primary must not list this host for what the old data had
	if [ -e $data ]; then
		as_postgres rm -rf $data.old
		as_postgres mv $data $data.old
	fi
	as_postgres mv $data.new $data
	pg_ctlcluster $cluster start 9>&-
	;;
*) fail "usage: postgres-admin.sh primary [--force] | rebuild" ;;
esac
