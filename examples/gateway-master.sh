#!/bin/sh
# notify_master of gateway.conf. conntrackd learns the connections that it has only received, so that it can pass
# them to a director that has rebooted.
exec /usr/sbin/conntrackd -R
