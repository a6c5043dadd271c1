#!/bin/bash
# Two containers with the restrictions of container/kubeadm-vip.yaml, in a mount namespace of its own:
# pod.sh IMAGE BASE-ROOT DIRECTORY
set -eu
image=$1 base=$2 dir=$3 vip=192.168.2.240
source=$(dirname "$0")/../container
podman() { command podman --root "$dir/root" --runroot "$dir/run" --storage-driver vfs --cgroup-manager cgroupfs --runtime runc "$@"; }
limits=(--ulimit nofile=10000:10000 --ulimit nproc=1000:1000)
mount -t tmpfs tmpfs "$dir"
trap '[ $? = 0 ] || podman logs d1; podman rm --force --all --time 2 >/dev/null' EXIT

podman load -qi "$image"
quorate=$(podman images --format '{{.Repository}}:{{.Tag}}')
tar -C "$base" --exclude './var/cache/apt/archives/*.deb' -c . | podman import -q - localhost/base
podman build -q --network host --isolation chroot "${limits[@]}" --layers=false --pull-never \
	--build-arg QUORATE="$quorate" --build-arg BASE=localhost/base -t quorate-keepalived "$source"

mkdir -p /run/netns
mount -t tmpfs tmpfs /run/netns
ip netns add lan
ip -n lan link add lan up type bridge mcast_snooping 0
ip -n lan addr add 192.168.2.10/24 dev lan
install -D -m 644 -t "$dir/etc" "$source/keepalived.conf"
capabilities=$(sed -n 's/.*add: \[\(.*\)\]/\1/p' "$source/kubeadm-vip.yaml" | tr -d ' ')
for n in 1 2; do
	ip netns add d$n
	ip -n lan link add d$n up master lan type veth peer name eth0 netns d$n
	ip -n d$n addr add 192.168.2.21$n/24 dev eth0
	ip -n d$n link set eth0 up
	ip -n d$n link set lo up
	podman run -d --name d$n --hostname d$n --network ns:/run/netns/d$n "${limits[@]}" \
		--read-only --read-only-tmpfs=false --tmpfs /run --tmpfs /tmp -v "$dir/etc:/etc/keepalived:ro" \
		--cap-drop ALL --cap-add "$capabilities" --security-opt no-new-privileges quorate-keepalived
done

has() { ip -n "$1" -o addr | grep -q $vip; }
owner() { # OWNER OTHER
	local by=$((SECONDS + 40))
	until has "$1" && ! has "$2" && ip netns exec lan ping -qc1 -W1 $vip >/dev/null; do
		[ $SECONDS -lt $by ] || { echo "$1 is not the only owner"; exit 1; }
		sleep 0.2
	done
	echo "$1 owns $vip"
}
openssl req -x509 -newkey ed25519 -nodes -subj /CN=api -keyout "$dir/key" -out "$dir/cert" 2>/dev/null
api() { # HOST gets an API server
	ip netns exec "$1" timeout 120 openssl s_server -quiet -www -port 6443 -key "$dir/key" -cert "$dir/cert" >/dev/null 2>&1 &
}
api d1
owner d1 d2
kill $!
api d2
owner d2 d1
podman exec d2 sh -ec 'pgrep -x keepalived; ip -br addr; test -s /etc/ssl/certs/ca-certificates.crt'
podman exec d2 clusterctl status >"$dir/status"
grep "$vip.*d2 MASTER" "$dir/status"
podman stop d2
kill $!
owner d1 d2
