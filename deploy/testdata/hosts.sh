#!/bin/bash
# Fresh hosts with systemd on one network, made of namespaces: hosts.sh DIRECTORY NAME=ADDRESS...
# Each has this machine's files and forgets what is written to them. DIRECTORY/home is root's home on all of them, and
# "DIRECTORY/on NAME COMMAND" runs a command line there. A host that powers off boots again.
# Prints "ready"; all ends when standard input does.
set -eu
if [ $$ != 1 ]; then # as process 1, so that no other outlives it
	groups=$(findmnt -n -t cgroup2 -o TARGET | head -1)/quorate-hosts-$$
	mkdir "$groups"
	trap 'find "$groups" -depth -type d -delete' EXIT
	GROUPS_AT=$groups unshare --net --mount --pid --fork --kill-child --mount-proc bash "$0" "$@"
	exit
fi
dir=$1
shift

# boot becomes systemd, in what https://systemd.io/CONTAINER_INTERFACE asks for. That keeps it from setting up the machine itself.
boot() {
	set -eu
	local name=$1 address=$2 dir=$3
	hostname "$name"
	nsenter --net=/run/lan ip link del "$name" 2>/dev/null || true # of its last boot
	ip link add eth0 type veth peer name "$name" netns /run/lan
	nsenter --net=/run/lan ip link set "$name" master lan up
	ip addr add "$address/24" dev eth0
	ip link set eth0 up
	mount -t tmpfs tmpfs /mnt
	local disk=/run/disks/$name first=
	[ -e "$disk" ] || first=yes
	mkdir -p "$disk"/{new,work} /mnt/root
	mount -t overlay -o "lowerdir=/,upperdir=$disk/new,workdir=$disk/work" overlay /mnt/root
	cd /mnt/root
	mount --bind "$dir/home" root
	mount -t proc proc proc
	mount --bind proc/sys/net proc/sys/net
	mount --rbind proc/sys proc/sys
	mount -o remount,bind,ro proc/sys
	mount -t sysfs -o ro sysfs sys
	mount -t cgroup2 cgroup2 sys/fs/cgroup
	mount -t tmpfs -o mode=755 tmpfs run
	mount -t tmpfs -o mode=1777 tmpfs tmp
	mount -t tmpfs -o mode=755 tmpfs dev
	cp -a /dev/{null,zero,full,random,urandom,tty} dev
	mkdir dev/pts
	mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
	ln -s pts/ptmx dev/ptmx

	mount -t tmpfs tmpfs var/lib/apt/lists # apt would parse the whole archive's index to install one local file
	if [ -n "$first" ]; then
		touch var/lib/dpkg/status # a copy: somebody may install packages on the machine meanwhile
		rm -rf .dockerenv usr/sbin/policy-rc.d var/lib/man-db/auto-update etc/init.d/* etc/systemd/system/*.wants etc/quorate \
			var/lib/quorate etc/apt/apt.conf.d/{20packagekit,99needrestart} etc/dpkg/dpkg.cfg.d/needrestart
		sed -i '/^quorate:/d' etc/passwd etc/shadow etc/group etc/gshadow
		: >etc/fstab
		echo "$name" >etc/hostname
		systemd-id128 new >etc/machine-id
	fi
	# The target of a first boot starts nothing that is enabled.
	local target=multi-user.target
	[ -z "$first" ] || target=basic.target
	pivot_root . mnt
	umount -l /mnt
	exec setpriv --bounding-set -sys_module,-sys_time,-sys_boot,-sys_rawio \
		env -i container=quorate-hosts /lib/systemd/systemd --unit=$target
}
export -f boot

mount -t tmpfs tmpfs /run
touch /run/lan
mount --bind /proc/self/ns/net /run/lan
ip link add lan up type bridge mcast_snooping 0
mkdir -p "$dir/home"
cat >"$dir/on" <<X
#!/bin/sh
pid=\$(head -1 "$GROUPS_AT/\$1/init.scope/cgroup.procs") || exit
shift
exec nsenter --all --target "\$pid" env -i -C /root HOME=/root TERM="\${TERM-dumb}" PATH=/usr/sbin:/usr/bin bash -c "\$*"
X
chmod 755 "$dir/on"
for host; do
	mkdir "$GROUPS_AT/${host%=*}"
	while unshare --net --mount --uts --ipc --pid --fork bash -c \
		'echo 0 >"$GROUPS_AT/$0/cgroup.procs" && exec unshare --cgroup bash -c "boot \"\$@\"" boot "$0" "$@"' \
		"${host%=*}" "${host#*=}" "$dir"; do
		find "$GROUPS_AT/${host%=*}" -depth -type d -delete
		mkdir "$GROUPS_AT/${host%=*}"
	done </dev/null &
done
for host; do
	until [ -e "$GROUPS_AT/${host%=*}/system.slice/systemd-journald.service" ]; do
		[ $SECONDS -lt 180 ] || { echo "${host%=*} does not boot"; exit 1; }
		sleep 0.1
	done
done
echo ready
cat >/dev/null
