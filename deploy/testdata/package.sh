#!/bin/bash
# The life of the package on a host with keepalived, under systemd: package.sh OLD.deb NEW.deb STATUS-FILE [SOAK]
set -u
[ -z "${QUORATE_X-}" ] || { PS4='+ $EPOCHREALTIME '; set -x; }
old=$1 new=$2 status=$3 soak=${4-}
vip=192.0.2.100
export DEBIAN_FRONTEND=noninteractive
cd /

end() { echo "$1" >"$status.new" && mv "$status.new" "$status"; exit "$1"; }
say() { printf '%6.1f  %s\n' "$(cut -d' ' -f1 /proc/uptime)" "$*"; }
fail() {
	say "FAIL: $*"
	systemctl --no-pager --full status clusterd.service keepalived.service | head -60
	journalctl --no-pager -n 60 -u clusterd
	end 1
}
# until SECONDS COMMAND...: it becomes true
until_() {
	local by=$((SECONDS + $1))
	shift
	until "$@" >/dev/null 2>&1; do
		[ $SECONDS -lt $by ] || fail "not so in time: $*"
		sleep 0.2
	done
}
has_vip() { ip -4 -o addr show dev lan0 | grep -q "$vip"; }
active() { systemctl --quiet is-active "$1"; }
# The first time as people do it. Afterwards without apt, which takes its time here.
apt() { apt-get -o Dpkg::Use-Pty=0 -o APT::Sandbox::User=root -y "$@" >/tmp/apt 2>&1 || { cat /tmp/apt; fail "apt-get $*"; }; }
pkg() { dpkg "$@" >/tmp/dpkg 2>&1 || { cat /tmp/dpkg; fail "dpkg $*"; }; }
# A client asks the address all the time. An election takes 6.6 s with this advert_int; on a busy machine the guest alone
# takes seconds. "silence" is for how long at most it had no answer since the last call.
silence() {
	kill -INT "$ping"; wait "$ping" 2>/dev/null
	awk -v said="$1" -F'[][]' '/bytes from/ { if (last && $2 - last > most) most = $2 - last; last = $2; n++ }
		END { printf "        %s: %d answers, the longest silence %.1f s\n", said, n, most; exit !(n > 3 && most < 5) }' /tmp/ping ||
		fail "clients were cut off: $1"
	listen
}
listen() { ip netns exec client ping -D -i 0.3 "$vip" >/tmp/ping 2>&1 & ping=$!; }

ip netns add client
ip link add lan0 type veth peer name eth0 netns client
ip addr add 192.0.2.1/24 dev lan0
ip link set lan0 up
ip -n client addr add 192.0.2.9/24 dev eth0
ip -n client link set eth0 up
cat >/etc/keepalived/keepalived.conf <<X
global_defs {
    script_user root
}
vrrp_instance VI_1 {
    interface lan0
    virtual_router_id 51
    priority 100
    advert_int 2
    virtual_ipaddress {
        $vip/24
    }
    notify /etc/keepalived/notify.sh
}
X
cp "$(dirname "$0")/notify.sh" /etc/keepalived/notify.sh
chmod 755 /etc/keepalived/notify.sh
systemctl start keepalived || fail "keepalived"
until_ 120 has_vip
listen
say "keepalived serves $vip"

apt install "$old"
active clusterd || fail "clusterd does not wait"
active keepalived && has_vip || fail "the installation has touched keepalived"
[ -z "$(systemctl --failed --plain --no-legend)" ] || fail "$(systemctl --failed)"
systemctl --quiet is-enabled clusterd || fail "clusterd would not start with the host"
say "installed: $(clusterctl --version)"
silence "installation"

clusterctl init --name d1 --address 192.0.2.1 >/tmp/init || fail "init: $(cat /tmp/init)"
clusterctl import /etc/keepalived/keepalived.conf >/tmp/imported.conf || fail "import"
until_ 120 clusterctl history
# This kernel has no nftables, and is slow: an address goes by itself before the next worker has begun.
echo 'cluster { fence off }' >>/tmp/imported.conf
clusterctl push --yes /tmp/imported.conf -m "as before" >/tmp/push 2>&1 || fail "push: $(cat /tmp/push)"
clusterctl wait --for=vip=$vip=d1 --timeout 120s >/tmp/wait 2>&1 || fail "owner: $(cat /tmp/wait)"
journalctl --no-pager -u clusterd | grep -q "keepalived (pid [0-9]*) \(also \)\?runs VRRP" || fail "keepalived is not told of"
systemctl disable --now keepalived >/dev/null 2>&1
has_vip || sleep 0.5
has_vip || fail "the address went with keepalived"
say "taken over from keepalived"
silence "takeover"

before=$(systemctl show -p MainPID clusterd)
pkg -i "$new"
[ "$before" = "$(systemctl show -p MainPID clusterd)" ] || fail "the upgrade has ended clusterd"
say "upgraded in place: $(clusterctl --version)"
silence "upgrade"
until_ 120 test -s /tmp/notified
cat /tmp/notified
grep -q -v " ok$" /tmp/notified && fail "a notify script lacks a right"
until_ 120 clusterctl status
systemctl reload clusterd || fail "reload"
clusterctl status
clusterctl doctor
systemd-analyze --no-pager security clusterd.service | tail -1
for pid in $(cat /sys/fs/cgroup/system.slice/clusterd.service/cgroup.procs); do
	[ "$(cat "/proc/$pid/attr/current")" = "clusterd (enforce)" ] || fail "process $pid is not in the profile: $(cat "/proc/$pid/attr/current")"
done
refused() { dmesg | grep 'apparmor="DENIED"' && fail "the profile refuses what clusterd needs"; }
refused

# The host of a Prometheus hears from the directors, by a timer, which ones there are.
printf '[Service]\nExecStart=/bin/sleep infinity\nExecReload=/bin/true\n' >/run/systemd/system/prometheus.service
systemctl daemon-reload
systemctl start prometheus || fail "a stand-in for Prometheus"
clusterctl prometheus >/tmp/prometheus.sh || fail "clusterctl prometheus"
sh /tmp/prometheus.sh >/tmp/prometheus 2>&1 || fail "Prometheus: $(cat /tmp/prometheus)"
active quorate-directors.timer || fail "nobody asks who the directors are: $(cat /tmp/prometheus)"
known=/etc/prometheus/quorate/directors.json
sed -i 's/"d1"/"former"/' $known
systemctl start quorate-directors || fail "$(journalctl --no-pager -u quorate-directors)"
grep -q '"d1"' $known || fail "Prometheus does not hear of d1: $(cat $known)"
say "Prometheus knows the directors"

pkg -P quorate
grep -q "keepalived runs with /etc/keepalived/keepalived.conf" /tmp/dpkg || fail "the host has not left: $(cat /tmp/dpkg)"
active keepalived && has_vip || fail "keepalived has not got its address back"
active clusterd && fail "clusterd still runs"
for left in /var/lib/quorate /etc/quorate /etc/systemd/system/multi-user.target.wants/clusterd.service; do
	[ ! -e $left ] || fail "$left is still there"
done
refused
say "removed, and keepalived serves again"
silence "removal"

# testInstalled has the same steps without keepalived, at a fraction of the cost.
[ -n "$soak" ] || end 0

# The rpm has the same scripts, which rpm tells other things. Debian's rpm knows nothing of what is installed here.
rpms() { rpm --nodeps "$@" >/tmp/rpm 2>&1 && ! grep "scriptlet failed" /tmp/rpm || { cat /tmp/rpm; fail "rpm $*"; }; }
rpms -i "${old%.deb}.rpm"
systemctl --quiet is-enabled clusterd || fail "the rpm's clusterd would not start with the host"
systemctl start clusterd || fail "the rpm's clusterd"
before=$(systemctl show -p MainPID clusterd)
rpms -U "${new%.deb}.rpm"
[ "$before" = "$(systemctl show -p MainPID clusterd)" ] || fail "the rpm's upgrade has ended clusterd"
active keepalived && has_vip || fail "the rpm has touched keepalived"
rpms -e quorate
active clusterd && fail "clusterd still runs without its rpm"
[ ! -e /etc/systemd/system/multi-user.target.wants/clusterd.service ] || fail "a removed clusterd would start with the host"
silence "rpm"
say "the same with rpm"
end 0
