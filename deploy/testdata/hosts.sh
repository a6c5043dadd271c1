#!/bin/bash
# Fresh hosts with systemd on one network, made of namespaces: hosts.sh DIRECTORY NAME=ADDRESS...
# Each has this machine's files and forgets what is written to them. DIRECTORY/home is root's home on all of them, and
# "DIRECTORY/on NAME COMMAND" runs a command line there. A host that powers off boots again.
# Prints "ready", and then again after each of these lines on standard input. All ends when that input does.
#   address NAME ADDRESS    sets the address for the next boot
#   power_on NAME           boots a host that is off or new
#   power_off NAME          cuts the power, so that the host sends nothing more
#   wipe NAME               gives a host that is off a fresh disk
#   clone NAME NEW          gives a new host a snapshot of a running one's disk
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
	local name=$1 dir=$2 address
	address=$(cat "/run/addresses/$name")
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
		[ ! -e etc/init.d/keepalived ] || cp -p etc/init.d/keepalived srv/keepalived.init # for distro.sh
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
mkdir -p "$dir/home" /run/addresses
cat >"$dir/on" <<X
#!/bin/sh
pid=\$(head -1 "$GROUPS_AT/\$1/init.scope/cgroup.procs") || exit
shift
# A shutdown stops all processes for a moment. A forking nsenter would stop with its child, for ever, and block the reboot.
exec nsenter --all --no-fork --target "\$pid" env -i -C /root HOME=/root TERM="\${TERM-dumb}" PATH=/usr/sbin:/usr/bin \\
	sh -c 'bash -c "\$0"; exit' "\$*"
X
chmod 755 "$dir/on"

address() { echo "$2" >"/run/addresses/$1"; }

start() {
	mkdir "$GROUPS_AT/$1"
	while unshare --net --mount --uts --ipc --pid --fork bash -c \
		'echo 0 >"$GROUPS_AT/$0/cgroup.procs" && exec unshare --cgroup bash -c "boot \"\$@\"" boot "$0" "$@"' \
		"$1" "$dir"; do
		find "$GROUPS_AT/$1" -depth -type d -delete
		mkdir "$GROUPS_AT/$1"
	done </dev/null &
	loops[$1]=$!
}

# await_boot waits for basic.target, because the boot empties /tmp before it.
await_boot() {
	local limit=$((SECONDS + 180))
	until [ -e "$GROUPS_AT/$1/system.slice/systemd-journald.service" ] &&
		"$dir/on" "$1" systemctl --quiet is-active basic.target </dev/null 2>/dev/null; do
		[ $SECONDS -lt $limit ] || { echo "$1 does not boot"; exit 1; }
		sleep 0.1
	done
}

power_on() { start "$1" && await_boot "$1"; }

power_off() {
	ip link set "$1" down
	kill -KILL "$(head -1 "$GROUPS_AT/$1/init.scope/cgroup.procs")"
	wait "${loops[$1]}" || true
	find "$GROUPS_AT/$1" -depth -type d -delete
}

wipe() { rm -rf "/run/disks/$1"; }

clone() {
	wipe "$2"
	mkdir "/run/disks/$2"
	cp -a "/run/disks/$1/new" "/run/disks/$2" 2>/dev/null || true # the programs; temporary files may vanish
	echo 1 >"$GROUPS_AT/$1/cgroup.freeze"                          # only the state must be of one moment
	rm -rf "/run/disks/$2/new/var/lib/quorate"
	cp -a "/run/disks/$1/new/var/lib/quorate" "/run/disks/$2/new/var/lib"
	echo 0 >"$GROUPS_AT/$1/cgroup.freeze"
}

declare -A loops
for host; do
	address "${host%=*}" "${host#*=}"
	start "${host%=*}"
done
for host; do
	await_boot "${host%=*}"
done
while echo ready && read -ra request; do
	"${request[@]}"
done
