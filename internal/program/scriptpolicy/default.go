package scriptpolicy

// Default is the policy of a new cluster. It allows an ordinary keepalived.conf.
const Default = `# What pushed configurations may do on this host, and who may use its control socket.
# Only root writes this file. Changes apply to this host within a second. Without this file there are no
# limits, so anyone who can push effectively has root on every director.

# Programs that may be run. A line takes one of four forms:
#   run /DIRECTORY/        any program in the directory, with any arguments
#   run /PROGRAM           this program, with any arguments
#   run /PROGRAM ARGS...   this program, with matching arguments only
#   run exactly /PROGRAM ARGS...   this command only: "double quotes" group words, and * is no wildcard
# Otherwise * matches one word without spaces or quotes, and a final * matches all remaining words.
# It never matches an option (a word that starts with - or +). A + as the first argument allows
# options such as +short and +time=1. Files that test examines must be readable (see "read" below).
run /etc/keepalived/
run /etc/quorate/scripts/
run /usr/lib/keepalived/
run /usr/libexec/keepalived/
run /usr/bin/killall -0 *
run /usr/bin/pkill -0 *
run /usr/bin/pgrep *
run /usr/bin/pgrep -x *
run /usr/bin/pidof *
run /usr/bin/pidof -x *
run /usr/bin/systemctl is-active *
run /usr/bin/systemctl is-active --quiet *
run /usr/bin/logger -t *
run /usr/bin/ping -c * *
run /usr/bin/ping -c * -W * *
run /usr/bin/nc -z *
run /usr/bin/dig + *
run /usr/bin/echo
run /usr/bin/test
run /usr/bin/true
run /usr/bin/false
run /usr/bin/bash -c </dev/tcp/*
run /usr/bin/timeout * /usr/bin/bash -c </dev/tcp/*
run /usr/bin/timeout * /bin/bash -c </dev/tcp/*

# Users that scripts may run as, with their own groups. To allow another group, add "group NAME".
user root keepalived_script nobody

# Where notify_fifo may create pipes, and where track_file may write its init_file.
write /run/keepalived/
write /etc/keepalived/state/

# Additional files and directories that track_file, the SSL block and file tests in scripts may read.
# If there is no "read" line, every file on this host may be read.
read /etc/keepalived/
read /etc/ssl/certs/

# Allowed webhook destinations, such as "connect hooks.slack.com" or "connect 127.0.0.1:9093". If there
# is no "connect" line, every destination is allowed except this host and cloud metadata addresses.

# Only root can use the control socket. A line like this gives a role to a group (docs/security.md):
# socket adm viewer
`
