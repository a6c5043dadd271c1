package uml_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/sim/uml"
)

// inventory prints what a job finds, as far as another one could have left it behind.
const inventory = `
	echo "processes:"; ps -e -o comm=
	echo "devices:"; ip -o link | sed 's/link.*//; s/@if[0-9]*//'; ip -o address; ip route; ip neigh; ip netns
	echo "tables:"; ipvsadm -Sn; ipvsadm -l --daemon; tc qdisc show; bridge link
	echo "settings:"; hostname; cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/*/arp_ignore /proc/sys/net/ipv4/vs/expire_nodest_conn
	echo "files:"; find /run /dev/shm "$TMPDIR" | sed "s,$TMPDIR,TMPDIR,"; ls /dev | grep -v '^[pt]ty'
	echo "mounts:"; cut -d' ' -f5- /proc/self/mountinfo | sed "s,$TMPDIR,TMPDIR," | sort
	env | sort`

// mess leaves behind what a test of a director may.
const mess = `
	ip link set vec0 up && ip address add 10.0.0.1/24 dev vec0 && ip neigh add 10.0.0.9 lladdr 02:00:00:00:00:09 dev vec0 &&
	ip link add type dummy && ip netns add other && ip link add m0 link vec0 type macvlan &&
	ipvsadm -A -t 10.0.0.100:80 -s wlc && ipvsadm -a -t 10.0.0.100:80 -r 10.0.0.2 -g && ipvsadm --start-daemon master --mcast-interface vec0 &&
	tc qdisc add dev vec0 root netem delay 10ms &&
	hostname changed && echo 1 >/proc/sys/net/ipv4/ip_forward && echo 2 >/proc/sys/net/ipv4/conf/all/arp_ignore &&
	echo 1 >/proc/sys/net/ipv4/vs/expire_nodest_conn &&
	touch /run/file /dev/shm/file "$TMPDIR/file" && mkdir "$TMPDIR/mount" && mount -t tmpfs tmpfs "$TMPDIR/mount" &&
	{ setsid sh -c 'trap "" TERM HUP; while :; do sleep 1000; done' >/dev/null 2>&1 & } && sleep 0.2`

// Each job of a guest finds what the first one found, whatever those between them left behind, and
// its interfaces still carry frames.
func TestGuestResets(t *testing.T) {
	testenv.NeedUML(t)
	testenv.Need(t, "ipvsadm", "tc")
	t.Parallel()
	g, err := uml.Boot(t.Context(), uml.Machine{Interfaces: 2})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	run := func(script string) string {
		t.Helper()
		var out output
		job := uml.Job{Argv: []string{"sh", "-c", script}, Dir: "/", Stdout: &out, Timeout: time.Minute}
		if code, err := g.Run(t.Context(), job); err != nil || code != 0 {
			t.Fatalf("status %d, error %v:\n%s", code, err, out.String())
		}
		return out.String()
	}
	first := run(inventory)
	for _, want := range []string{"vec0", "vec1", "/run/netns"} {
		if !strings.Contains(first, want) {
			t.Errorf("no %s in\n%s", want, first)
		}
	}
	if changed := run(mess + "\n" + inventory); changed == first {
		t.Fatal("the inventory shows nothing of the mess")
	}
	if second := run(inventory); second != first {
		t.Errorf("found by one job only:\n%s", strings.Join(difference(first, second), "\n"))
	}
	// A broadcast leaves by the second interface, the first frame that is found there.
	run("ip link set vec1 up && ip address add 10.1.0.1/24 dev vec1 && { ping -c 1 -W 1 10.1.0.2 || true; }")
	buf := make([]byte, 2000)
	_ = g.Wires[1].SetReadDeadline(time.Now().Add(time.Minute))
	for arp := false; !arp; {
		n, err := g.Wires[1].Read(buf)
		if err != nil {
			t.Fatal(err)
		}
		// who has 10.1.0.2
		arp = n > 41 && string(buf[12:14]) == "\x08\x06" && string(buf[38:42]) == "\x0a\x01\x00\x02"
	}
}

// difference lists the lines that only one of two texts has.
func difference(a, b string) (out []string) {
	for _, pair := range [][2]string{{a, b}, {b, a}} {
		for line := range strings.Lines(pair[0]) {
			if !strings.Contains("\n"+pair[1], "\n"+line) {
				out = append(out, strings.TrimSpace(line))
			}
		}
	}
	return out
}

// The jobs of one guest end as those of guests of their own do: with a status, their output whole,
// by their time, or with the guest.
func TestGuestJobs(t *testing.T) {
	testenv.NeedUML(t)
	t.Parallel()
	var p uml.Pool
	defer p.Close()
	g, err := p.Get(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	job := func(script string) uml.Job {
		return uml.Job{Argv: []string{"sh", "-c", script}, Dir: "/", Timeout: time.Minute}
	}
	var out output
	j := job("printf 'no line feed'; exit 42")
	j.Stdout = &out
	if code, err := g.Run(t.Context(), j); code != 42 || err != nil || out.String() != "no line feed" {
		t.Errorf("%d %v %q", code, err, out.String())
	}
	j = job("sleep 1000")
	j.Timeout = time.Second
	if code, err := g.Run(t.Context(), j); code != 124 || !errors.Is(err, uml.ErrTimeout) {
		t.Errorf("%d %v", code, err)
	}
	j = job("seq 100000")
	closed, w := io.Pipe()
	_ = closed.Close()
	j.Stdout = w
	if code, err := g.Run(t.Context(), j); code != 0 || !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("nobody takes the output: %d %v", code, err)
	}
	p.Put(g)
	again, err := p.Get(t.Context(), 0)
	if err != nil || again != g {
		t.Fatalf("another guest: %v", err)
	}
	if _, err := g.Run(t.Context(), uml.Job{Argv: []string{"true"}, MemoryMB: 512}); err == nil ||
		!strings.Contains(err.Error(), "must be set on the guest") {
		t.Error(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := g.Run(ctx, job("sleep 1000")); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	if _, err := g.Run(t.Context(), job("true")); err == nil {
		t.Error("a guest that is gone runs a job")
	}
	p.Put(g) // is not lent again
	if g, err = p.Get(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := uml.Boot(t.Context(), uml.Machine{Modules: []string{"no_such_module"}}); err == nil ||
		!strings.Contains(err.Error(), "no module no_such_module") {
		t.Errorf("a guest without its module: %v", err)
	}
	if code, err := g.Run(t.Context(), job("echo c >/proc/sysrq-trigger; sleep 1000")); code != -1 ||
		err == nil ||
		!strings.Contains(err.Error(), "Kernel panic") {
		t.Errorf("panic: %d %v", code, err)
	}
	g.Close()
}
