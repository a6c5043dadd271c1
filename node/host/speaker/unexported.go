package speaker

import (
	"net"
	"reflect"

	"github.com/osrg/gobgp/v4/pkg/server"
)

// acceptQueue returns the channel from which a server takes accepted connections. GoBGP has no API for
// passing it a connection, so this sets a private field. If another version of GoBGP changes that field, every test
// that opens a session panics here. Call it before Serve.
func acceptQueue(s *server.BgpServer) chan<- net.Conn {
	queue := make(chan net.Conn, 1)
	field := reflect.ValueOf(s).Elem().FieldByName("acceptCh")
	reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(queue))
	return queue
}
