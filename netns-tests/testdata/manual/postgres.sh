#!/bin/sh
# postgres.sh HOST: gives this machine a name and its own PostgreSQL, as Debian's package and the
# settings of docs/databases.md leave it.
set -e
rm -f /etc/hostname /etc/postgresql /var/lib/postgresql # links to the real ones
echo "$1" >/etc/hostname
mkdir -p /run/keepalived
install -d -o postgres -g postgres /etc/postgresql /var/lib/postgresql /run/postgresql
pg_createcluster 15 main -p 5432 -l /var/lib/postgresql/log -o listen_addresses='*' -o wal_keep_size=1GB \
	-o wal_sender_timeout=5s -o shared_buffers=1MB -o dynamic_shared_memory_type=mmap -o ssl=off \
	-- -A trust --no-sync --wal-segsize 1 >/dev/null
echo "host all,replication all 192.168.2.0/24 trust" >>/etc/postgresql/15/main/pg_hba.conf
pg_ctlcluster 15/main start
cd / && runuser -u postgres -- createuser --replication replicator
