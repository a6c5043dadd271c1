package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/program/memberkey"
)

// storeMembers is the size of both clusters.
const storeMembers = 3

// cluster3 is a running cluster of three: ours or the peer's.
type cluster3 interface {
	// load has the clients of member i do l.
	load(i int, l load) done
	leader() int
	kill(i int)
}

// ownStore has one process per member.
type ownStore struct {
	testing.TB
	cmd []*exec.Cmd
	in  []*json.Encoder
	out []*json.Decoder
}

func startOwn(b testing.TB, sharing bool) *ownStore {
	return startMembers(b, storeMembers, memberConfig{Sharing: sharing})
}

func startMembers(b testing.TB, n int, c memberConfig) *ownStore {
	for i := range n {
		key, err := memberkey.New()
		if err != nil {
			b.Fatal(err)
		}
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		_ = ln.Close()
		c.Keys = append(c.Keys, key)
		c.Members = append(c.Members, cluster.Member{ID: uint64(i + 1), Name: fmt.Sprintf("lb%d", i+1),
			Address: ln.Addr().String(), Key: memberkey.Public(key)})
	}
	s := &ownStore{TB: b}
	for i := range n {
		c.Dir, c.Self = b.TempDir(), i
		job, _ := json.Marshal(c)
		cmd := exec.Command("/proc/self/exe")
		cmd.Env, cmd.Stderr = append(os.Environ(), memberJob+"="+string(job)), os.Stderr
		in, ierr := cmd.StdinPipe()
		out, oerr := cmd.StdoutPipe()
		if ierr != nil || oerr != nil || cmd.Start() != nil {
			b.Fatal("cannot start a member")
		}
		b.Cleanup(func() { _ = in.Close(); _, _ = io.Copy(io.Discard, out); _ = cmd.Wait() })
		s.cmd, s.in, s.out = append(s.cmd, cmd), append(s.in, json.NewEncoder(in)),
			append(s.out, json.NewDecoder(out))
	}
	for i := range s.out {
		s.answer(i)
	}
	return s
}

func (s *ownStore) answer(i int) (d done) {
	if err := s.out[i].Decode(&d); err != nil {
		s.Errorf("member %d: %v", i+1, err)
	}
	return d
}

func (s *ownStore) load(i int, l load) done {
	if err := s.in[i].Encode(l); err != nil {
		s.Errorf("member %d: %v", i+1, err)
	}
	return s.answer(i)
}

func (s *ownStore) leader() int {
	for i := range s.in {
		if s.load(i, load{}).Leads {
			return i
		}
	}
	s.Fatal("nobody leads")
	return 0
}

func (s *ownStore) kill(i int) { _ = s.cmd[i].Process.Kill() }

// etcdStore is three processes too, and a client for each.
type etcdStore struct {
	testing.TB
	*etcdtest.Cluster
	clients []*clientv3.Client
}

func startEtcd(b testing.TB) *etcdStore {
	s := &etcdStore{TB: b, Cluster: etcdtest.Start(b, etcdtest.Config{Version: etcdtest.Current,
		Members: storeMembers, Sync: true})}
	for _, e := range s.Endpoints {
		c := s.Client()
		c.SetEndpoints(e)
		s.clients = append(s.clients, c)
	}
	return s
}

type overGRPC struct{ *clientv3.Client }

func (c overGRPC) put(ctx context.Context, key string, value []byte) error {
	_, err := c.Put(ctx, key, string(value))
	return err
}

func (c overGRPC) watch(ctx context.Context, prefix string, seen func(int)) {
	for r := range c.Watch(ctx, prefix, clientv3.WithPrefix()) {
		seen(len(r.Events))
	}
}

func (s *etcdStore) load(i int, l load) done { return l.run(overGRPC{s.clients[i]}, fmt.Sprint(i)) }

func (s *etcdStore) leader() int {
	for i, e := range s.Endpoints {
		if st, err := s.clients[i].Status(context.Background(), e); err == nil &&
			st.Leader == st.Header.MemberId {
			return i
		}
	}
	s.Fatal("nobody leads")
	return 0
}

func (s *etcdStore) kill(i int) { s.Kill(i) }

// spread has the clients of all members work at the same time. The member last has one more than
// others if they cannot have as many.
func spread(s cluster3, last, writers, watchers int, d time.Duration) (all done) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	for i := range storeMembers {
		l := load{Writers: (writers + i) / storeMembers, Watchers: (watchers + i) / storeMembers, For: d}
		if l.Writers+l.Watchers == 0 {
			continue
		}
		wg.Go(func() {
			got := s.load((last+1+i)%storeMembers, l)
			mu.Lock()
			defer mu.Unlock()
			all.Writes, all.Events, all.Err = append(all.Writes, got.Writes...), all.Events+got.Events,
				all.Err+got.Err
		})
	}
	wg.Wait()
	slices.Sort(all.Writes)
	return all
}

// BenchmarkStore compares our store with an etcd of three members on the same disk. Both run all
// the time and are loaded in turn for a second, so that what else the machine does befalls both.
// Both sync each write. Clients are spread over the members, as directors are; ours are in the
// process of a member, as the cluster worker is.
func BenchmarkStore(b *testing.B) {
	const span = time.Second
	stores := [2]cluster3{startOwn(b, false), startEtcd(b)}
	rows := []row{}
	note := func(k int, what, unit string, most, v float64) {
		i := slices.IndexFunc(rows, func(r row) bool { return r.what == what })
		if i < 0 {
			i, rows = len(rows), append(rows, row{what: what, unit: unit, most: most})
		}
		rows[i].got[k] = append(rows[i].got[k], v)
	}
	leaders := [2]int{stores[0].leader(), stores[1].leader()} // which answer sooner than others
	for _, n := range []int{1, 64, 256} {
		name := fmt.Sprintf("store, %d writers: ", n)
		for round := range *rounds {
			for k, s := range stores {
				d := spread(s, leaders[k]+round, n, 0, span)
				if d.Err != "" || len(d.Writes) == 0 {
					b.Fatalf("%d writers: %s", n, d.Err)
				}
				note(k, name+"time per write", "us", map[int]float64{1: 0.85, 64: 0.6, 256: 0.55}[n],
					float64(span.Microseconds())/float64(len(d.Writes)))
				note(k, name+"p50", "ms", 0, ms(d.Writes[len(d.Writes)/2]))
				note(k, name+"p99", "ms", 0, ms(d.Writes[len(d.Writes)*99/100]))
			}
		}
	}
	for range max(*rounds/3, 1) {
		for k, s := range stores {
			note(k, "store, 16 writers, 100 watchers: time per event", "us", 0.55,
				float64(span.Microseconds())/float64(spread(s, leaders[k], 16, 100, span).Events))
		}
	}
	for k, s := range stores {
		lead := s.leader()
		s.kill(lead)
		d := s.load((lead+1)%storeMembers, load{First: true})
		note(k, "store, leader killed: first write", "ms", 0.03, ms(d.Writes[0]))
	}
	judge(b, rows)
}
