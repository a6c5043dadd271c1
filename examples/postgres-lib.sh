#!/bin/sh
# Settings and functions that the other postgres-*.sh scripts share. See docs/databases.md.
vip=192.168.2.240
cluster=15/main # as pg_lsclusters shows it
data=/var/lib/postgresql/$cluster
me=$(cat /etc/hostname)

owner=/run/keepalived/postgres-owner # exists while this host owns the VIP
held=/run/keepalived/postgres-hold   # the track_file: unless it is 0, this host cannot get the VIP

set -euf
cd /
fail() { echo "$*" >&2; exit 1; }
as_postgres() { runuser -u postgres -- "$@"; }
sql() { as_postgres psql -XqAt -F ' ' -v ON_ERROR_STOP=1 "$@"; }
stop() { ! pg_ctlcluster $cluster status >/dev/null || pg_ctlcluster $cluster stop; }
has_vip() { found=$(ip -o address show to $vip) || return 0; [ -n "$found" ]; } # assumes so if ip fails
lock() { exec 9>/run/keepalived/postgres-lock; flock 9; }
hold() { echo "$1" >$held.$$; mv $held.$$ $held; }
now() { cut -d . -f 1 /proc/uptime; }
give_way() { hold $(($(now) + 15)); } # the standby has until then to take over

# These scripts run as root, so they check every value that an operator or a database client can choose.
# In bash, even $((serial + 1)) runs the commands that it finds in the value.
is_serial() { case $1 in '' | 0* | *[!0-9]*) false ;; *) [ ${#1} -le 18 ] ;; esac; }
is_host() { case $1 in '' | -* | *[!A-Za-z0-9._-]*) false ;; esac; }
is_state() { [ $# -le 3 ] && is_serial "${1:-}" && is_host "${2:-}" && is_host "${3:-none}"; }
is_host "$me" || fail "/etc/hostname must contain only the host's name"

# The cluster variable "postgres" is "SERIAL PRIMARY [STANDBY]". It lists the hosts that have every
# acknowledged write. "load --force" treats an invalid value as empty.
load() {
	state=$(clusterctl var get postgres --timeout 2s) || return
	if [ -z "$state" ] || is_state $state; then
		set -- $state
	elif [ "${1:-}" = --force ]; then
		set --
	else
		echo "the cluster variable postgres is invalid: run postgres-admin.sh primary --force on the primary" >&2
		return 1
	fi
	serial=${1:-0} primary=${2:-} standby=${3:-}
}

# record PRIMARY [STANDBY] fails if the variable has changed since load. The new serial also voids an
# earlier write that timed out and is still under way.
record() {
	clusterctl var set postgres "$((serial + 1)) $*" --if="$state" --timeout 2s || return
	state="$((serial + 1)) $*" serial=$((serial + 1)) primary=$1 standby=${2:-}
}
