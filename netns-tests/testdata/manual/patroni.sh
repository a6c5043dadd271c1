#!/bin/sh
# patroni.sh HOST ADDRESS: starts Patroni on this machine, with the etcd on d3.
set -e
install -d -o postgres -g postgres -m 700 /var/lib/patroni-lab /run/postgresql
cat >/run/patroni.yml <<END
scope: lab
name: $1
restapi: {listen: "0.0.0.0:8008", connect_address: "$2:8008"}
etcd3: {host: "192.168.2.212:2379"}
watchdog: {mode: "off"}
bootstrap:
  dcs:
    ttl: 20
    loop_wait: 2
    retry_timeout: 5
    postgresql: {use_pg_rewind: true}
  initdb: [data-checksums, no-sync, {wal-segsize: "1"}]
postgresql:
  listen: 0.0.0.0:5432
  connect_address: $2:5432
  data_dir: /var/lib/patroni-lab/data
  bin_dir: $(find /usr/lib/postgresql -name bin | sort -V | tail -n 1)
  pgpass: /var/lib/patroni-lab/pgpass
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  basebackup: {checkpoint: fast}
  parameters: {shared_buffers: 1MB, dynamic_shared_memory_type: mmap, wal_sender_timeout: 5s}
  pg_hba:
    - local all,replication all trust
    - host all,replication all 127.0.0.0/8 trust
    - host all,replication all 192.168.2.0/24 trust
END
chmod 644 /run/patroni.yml
cd /
trap '' HUP # the terminal may close before setsid has run
HOME=/var/lib/patroni-lab setsid setpriv --reuid postgres --regid postgres --init-groups patroni /run/patroni.yml \
	</dev/null >>/run/patroni.log 2>&1 &
echo $! >/run/patroni.pid
