#!/bin/sh
# Settings and functions that the other postgres-*.sh scripts share. See docs/examples/postgres.md.
vip=192.168.2.240
cluster=15/main # as pg_lsclusters shows it
data=/var/lib/postgresql/$cluster
me=$(cat /etc/hostname)

owner=/run/keepalived/postgres-owner # exists while this host owns the VIP
held=/run/keepalived/postgres-hold   # the track_file: unless it is 0, this host cannot get the VIP

set -eu
cd /
fail() { echo "$*" >&2; exit 1; }
sql() { runuser -u postgres -- psql -XqAt -F ' ' -v ON_ERROR_STOP=1 "$@"; }
stop() { ! pg_ctlcluster $cluster status >/dev/null || pg_ctlcluster $cluster stop; }
lock() { exec 9>/run/keepalived/postgres-lock; flock 9; }
hold() { echo "$1" >$held.$$; mv $held.$$ $held; }
now() { cut -d . -f 1 /proc/uptime; }
give_way() { hold $(($(now) + 15)); } # the standby has until then to take over

# The cluster variable "postgres" is "SERIAL PRIMARY [STANDBY]". It lists the hosts that have every
# acknowledged write.
load() {
	state=$(clusterctl var get postgres --timeout 2s) || return
	set -- $state
	serial=${1:-0} primary=${2:-} standby=${3:-}
}

# record PRIMARY [STANDBY] fails if the variable has changed since load. The new serial also voids an
# earlier write that timed out and is still under way.
record() {
	clusterctl var set postgres "$((serial + 1)) $*" --if "$state" --timeout 2s || return
	state="$((serial + 1)) $*" serial=$((serial + 1)) primary=$1 standby=${2:-}
}
