package netnstests

import (
	"strings"
	"testing"
	"time"

	"quorate/internal/manual"
	"quorate/internal/testenv"
)

const redisPrimaryConf = `vrrp_script redis {
    REDIS_CHECK {
    }
    primary
    interval 0.25
}
vrrp_instance REDIS {
    interface eth0
    virtual_router_id 56
    priority 100
    version 3
    advert_int 0.2
    virtual_ipaddress {
        192.168.2.240/24
    }
    track_script {
        redis
    }
}
`

// The replica is on d2, which would win an election between the two.
func TestRedisPrimary(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "redis-server", "redis-cli")
	s := &pgSite{desk: newDesk(t, "", []manual.Step{{Command: "clusterctl init"}})} // without a cluster
	conf := s.write("redis.conf", redisPrimaryConf)
	for host, role := range map[string]string{"d1": "", "d2": "--replicaof " + addresses["d1"] + " 6379"} {
		s.sh(host, "trap '' HUP; setsid -f redis-server --dir /run --save '' --protected-mode no "+
			"--repl-diskless-sync-delay 0 "+role+" </dev/null >/run/redis.log 2>&1")
	}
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
}
