package netnstests

import (
	"os"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// redisPrimaryConf returns the manual's file for Redis.
func redisPrimaryConf(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../docs/databases.md")
	if err != nil {
		t.Fatal(err)
	}
	for block := range strings.SplitSeq(string(page), "```\n") {
		if strings.HasPrefix(block, "vrrp_script redis {") {
			return block
		}
	}
	t.Fatal("the manual has no file for Redis")
	return ""
}

// The replica is on d2, which would win an election between the two.
func TestRedisPrimary(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "redis-server", "redis-cli")
	s := newStandaloneSite(t)
	conf := s.write("redis.conf", redisPrimaryConf(t))
	startRedis := func(host, role string) {
		s.sh(host, "trap '' HUP; setsid -f redis-server --dir /run --save '' --protected-mode no "+
			"--repl-diskless-sync-delay 0 "+role+" </dev/null >/run/redis.log 2>&1")
	}
	startRedis("d1", "")
	startRedis("d2", "--replicaof "+addresses["d1"]+" 6379")
	s.prints("d2", "redis-cli info replication", "master_link_status:up")
	for _, host := range []string{"d2", "d1"} {
		s.sh(host, "cp "+conf+" /etc/keepalived/keepalived.conf && clusterd -f /etc/keepalived/keepalived.conf")
	}
	serves := func(host string) {
		t.Helper()
		s.owned(5*time.Second, host, vip, "d1", "d2")
		s.steady(time.Second, host, vip, "d1", "d2")
		s.prints("client", "redis-cli -h "+vip.String()+" set owner "+host, "OK")
	}
	serves("d1")

	// The master stalls for less time than Sentinel waits.
	s.sh("d1", "redis-cli client pause 3000")
	s.steady(3*time.Second, "d1", vip, "d1", "d2")

	// A replica without its master still answers PING.
	s.sh("d1", "redis-cli shutdown nosave")
	s.prints("d2", "redis-cli info replication", "master_link_status:down")
	s.prints("d2", "redis-cli ping", "PONG")
	time.Sleep(2 * time.Second)
	s.eventually(time.Second, "the VIP has no owner", func() string { return strings.Join(s.owners(vip, "d1", "d2"), " ") })
	s.prints("d2", "clusterctl events", "the server is a replica")

	// The promotion is seen even if an ACL denies ROLE.
	s.sh("d2", "printf 'multi\\nreplicaof no one\\nacl setuser default -role\\nexec\\n' | redis-cli")
	s.prints("d2", "redis-cli role", "NOPERM")
	serves("d2")

	// The old master returns as a master, on a director with a higher priority.
	s.sh("d1", "sed -i 's/priority 100/priority 150/' /etc/keepalived/keepalived.conf && "+
		"kill -HUP $(cat /run/quorate/clusterd.pid)")
	startRedis("d1", "")
	s.prints("d1", "clusterctl status -o json | tr -d ' '", `"priority":150`)
	s.prints("d1", "clusterctl status -o json | tr -d ' '", `"state":"BACKUP"`)
	s.steady(2*time.Second, "d2", vip, "d1", "d2")
	s.prints("client", "redis-cli -h "+vip.String()+" get owner", "d2")
}
