#!/bin/sh
# Process 1 of a guest: makes a copy of this machine's files that forgets what is written to it, and becomes systemd there.
# QUORATE_DIR is the directory that the guest shares with the host, see sim/uml; its job.sh runs when systemd is up.
dir=$QUORATE_DIR
limit=$QUORATE_TIMEOUT
PATH=/usr/sbin:/usr/bin:/sbin:/bin
export PATH
fail() {
	echo "$*" >"$dir/setup-error"
	echo o >/proc/sysrq-trigger
	sleep 5
	exit 1
}
mount -t proc proc /proc || fail "cannot mount /proc"
mount -t tmpfs -o size=90% tmpfs /mnt || fail "cannot mount /mnt"
mkdir /mnt/new /mnt/work /mnt/root
modprobe -d "$dir/modroot" overlay
mount -t overlay -o lowerdir=/,upperdir=/mnt/new,workdir=/mnt/work overlay /mnt/root ||
	fail "the guest's kernel has no overlayfs"
cd /mnt/root || fail "no /mnt/root"

# What makes this machine a container, or none that runs services.
# Empty package databases: reading the host's takes apt and dpkg minutes here. hosts.sh keeps dpkg's, and so finds file conflicts.
mount -t tmpfs tmpfs var/lib/apt/lists && mount -t tmpfs tmpfs var/lib/dpkg || fail "cannot hide the package databases"
mkdir var/lib/dpkg/info var/lib/dpkg/updates var/lib/dpkg/triggers
touch var/lib/dpkg/status
# Much work, of which nothing is shown here: manual pages' index, questions of packages, scripts of System V.
rm -rf var/lib/man-db/auto-update etc/apt/apt.conf.d/70debconf etc/init.d/*
rm -f etc/apt/apt.conf.d/99needrestart etc/dpkg/dpkg.cfg.d/needrestart
rm -rf .dockerenv usr/sbin/policy-rc.d lib/modules
ln -s "$(readlink "$dir/modroot/lib/modules")" lib/modules
rm -rf etc/quorate var/lib/quorate etc/keepalived
sed -i '/^quorate:/d' etc/passwd etc/shadow etc/group etc/gshadow
mkdir -p etc/tmpfiles.d etc/keepalived
ln -sf /dev/null etc/tmpfiles.d/tmp.conf
mount --bind "$dir" "./$dir"

# Only what the job needs is started: each process costs as much as ten on the host.
for u in systemd-udevd systemd-udev-trigger apparmor systemd-update-utmp systemd-random-seed systemd-logind systemd-journal-flush \
	systemd-modules-load kmod-static-nodes systemd-binfmt; do
	ln -sf /dev/null "etc/systemd/system/$u.service"
done
rm -rf etc/systemd/system/*.wants
cat >etc/systemd/system/job.service <<X
[Unit]
Requires=dbus.socket
After=basic.target dbus.socket
[Service]
Type=oneshot
Environment=QUORATE_DIR=$dir
ExecStart=/bin/sh -c 'stty -F /dev/tty1 raw -echo; timeout -k 5 $limit /bin/sh $dir/job.sh </dev/null 2>&1 | cat >/dev/tty1; [ -e $dir/status ] || echo 124 >$dir/status; sync; echo o >/proc/sysrq-trigger'
X
umount /proc
exec switch_root . /lib/systemd/systemd --unit=job.service --log-target=kmsg --show-status=0
