#!/bin/bash
# A director in a container, as docs/install.md has it: image.sh IMAGE DIRECTORY, in a network and with mounts of its own
set -eu
image=$1 dir=$2
# What is kept goes into the directory. This podman may run where there is no systemd, and few open files.
podman() { command podman --root "$dir/root" --runroot "$dir/run" --storage-driver vfs --cgroup-manager cgroupfs --runtime runc "$@"; }
trap 'podman rm --force --ignore clusterd >"$dir/rm" 2>&1; podman unshare rm -rf "$dir"/* 2>/dev/null || rm -rf "$dir"/*' EXIT
ip link set lo up
ip link add eth0 type veth peer name other
ip addr add 192.168.2.210/24 dev eth0
ip link set eth0 up
ip link set other up
mkdir "$dir/lib" "$dir/etc"
podman load -i "$image"
podman run -d --name clusterd --network host --cap-add NET_ADMIN,NET_RAW,SYS_NICE,IPC_LOCK --security-opt unmask=/proc/sys \
	--ulimit nofile=10000:10000 --ulimit nproc=1000:1000 \
	--tmpfs /run/quorate -v "$dir/lib:/var/lib/quorate" -v "$dir/etc:/etc/quorate" \
	"$(podman images --format '{{.Repository}}:{{.Tag}}')"
until podman exec clusterd clusterctl init --name d1 --address 192.168.2.210; do
	[ $((tries = ${tries-0} + 1)) -lt 300 ] || exit 1
	sleep 0.2
done
cat >"$dir/etc/vip.conf" <<X
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    virtual_ipaddress {
        192.168.2.240/24
    }
}
X
podman exec clusterd clusterctl wait --for=healthy --timeout 20s || podman exec clusterd clusterctl status
podman exec clusterd clusterctl push /etc/quorate/vip.conf
podman exec clusterd clusterctl wait --for=vip=192.168.2.240=d1 --timeout 120s
ip -o addr show dev eth0 | grep 192.168.2.240
# This runs clusterlab, and needs a temporary directory.
sed 's/virtual_router_id 51/&\n    priority 120/' "$dir/etc/vip.conf" >"$dir/etc/next.conf"
podman exec clusterd clusterctl push --plan /etc/quorate/next.conf >"$dir/plan"
if grep "not simulated" "$dir/plan"; then exit 1; fi
cat "$dir/plan"
podman stop clusterd
! ip -o addr show dev eth0 | grep 192.168.2.240
