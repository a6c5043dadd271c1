package speaker

import (
	"net"
	"reflect"

	"github.com/osrg/gobgp/v4/pkg/server"
)

// This file uses two channels that GoBGP v4.9.0 does not export. If another version changes them, every test
// that opens a session panics here.

func exposed(field reflect.Value) reflect.Value {
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
}

// acceptQueue returns the channel from which a server takes accepted connections. GoBGP has no API for
// passing it a connection. Call it before Serve.
func acceptQueue(s *server.BgpServer) chan<- net.Conn {
	queue := make(chan net.Conn, 1)
	exposed(reflect.ValueOf(s).Elem().FieldByName("acceptCh")).Set(reflect.ValueOf(queue))
	return queue
}

// stopServer stops a server and empties its send queues. GoBGP closes them, but often leaves an item behind,
// and with it a goroutine. A flapping router would make those pile up.
func stopServer(s *server.BgpServer) {
	var queues []<-chan any
	for _, neighbor := range reflect.ValueOf(s).Elem().FieldByName("neighborMap").Seq2() {
		queue := exposed(neighbor.Elem().FieldByName("fsm").Elem().FieldByName("outgoingCh"))
		queues = append(queues, queue.Interface().(interface{ Out() <-chan any }).Out())
	}
	s.Stop()
	for _, queue := range queues {
		for range queue {
		}
	}
}
