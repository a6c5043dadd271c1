#!/bin/sh
# The notify script: postgres-role.sh INSTANCE DB MASTER|BACKUP|FAULT|STOP PRIORITY
. /etc/keepalived/postgres-lib.sh
if [ "$3" = MASTER ]; then
	touch $owner
	/etc/keepalived/postgres-check.sh & # promotes a standby now, instead of at the next check
elif [ -e $owner ]; then
	rm $owner
	give_way
fi
