#!/bin/sh
# Succeeds if the local PostgreSQL answers a query. Accepting connections is not enough.
exec runuser -u postgres -- psql -qAt -c 'SELECT 1' >/dev/null
