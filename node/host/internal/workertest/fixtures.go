package workertest

import (
	"errors"
	"os"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/config"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// InstanceConf is a vrrp_instance. Its verbs are the interface and the last byte of the VIP.
const InstanceConf = `vrrp_instance VI_1 {
    interface %s
    virtual_router_id 51
    priority 100
    version 3
    advert_int 0.05
    virtual_ipaddress {
        10.9.0.%d
    }
}
`

// Generation returns a generation with one file.
func Generation(n int64, text string) cluster.Generation {
	g := cluster.Generation{Number: n, Time: time.Now(), Main: "keepalived.conf",
		Files: map[string]string{"keepalived.conf": text}}
	g.Hash = g.ComputeHash()
	return g
}

// CheckerConf is a virtual_server with two real servers on loopback. Its verb is their port.
const CheckerConf = `virtual_server 10.0.0.100 80 {
    delay_loop 1
    lb_algo rr
    lb_kind NAT
    protocol TCP
    real_server 127.0.0.1 %[1]d {
        weight 3
        TCP_CHECK {
            connect_timeout 1
            retry 0
            delay_loop 0.1
        }
    }
    real_server 127.0.0.2 %[1]d {
        weight 4
        TCP_CHECK {
            connect_timeout 1
            retry 0
            delay_loop 0.1
        }
    }
}
`

// Pair returns a connection between two workers.
func Pair(t testing.TB) (a, b *supervisor.Conn) {
	t.Helper()
	fa, fb, err := supervisor.NewPair()
	if err != nil {
		t.Fatal(err)
	}
	conns := [2]*supervisor.Conn{}
	for i, f := range []*os.File{fa, fb} {
		conns[i], err = supervisor.OpenConn(f)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conns[i].Close() })
	}
	return conns[0], conns[1]
}

// FlowServices returns the services of a configuration that connection sync knows.
func FlowServices(t testing.TB, text string) *node.FlowServices {
	t.Helper()
	c, ds := config.Parse("k.conf", config.Files{"k.conf": text}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	m := node.NewServices()
	m.Step(1, node.Members{Self: "d1", Names: []string{"d1", "d2"}})
	m.Step(1, node.Configure{Config: c, Generation: 1})
	m.Step(1, node.TableRead{})
	for _, a := range m.Ready() {
		if s, ok := a.(node.ShareFlows); ok {
			return s.Known
		}
	}
	t.Fatal("nothing is shared")
	return nil
}
