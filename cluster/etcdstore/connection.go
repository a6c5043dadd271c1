package etcdstore

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/connectivity"
)

// connection is a director's connection to the etcd, for all logs of the cluster.
type connection struct {
	client    atomic.Pointer[clientv3.Client]
	endpoints []string      // of the access, in an order that differs between directors
	connected chan struct{} // closed when there is a client
	answers   atomic.Uint64 // counts those of etcd, to any log

	moving sync.Mutex
	left   time.Time // see next
}

func newConnection(a Access) *connection {
	l := &connection{endpoints: slices.Clone(a.Endpoints), connected: make(chan struct{})}
	rand.Shuffle(len(l.endpoints), func(i, j int) {
		l.endpoints[i], l.endpoints[j] = l.endpoints[j], l.endpoints[i]
	})
	return l
}

// use takes a client, which uses one member of the etcd at a time.
func (l *connection) use(c *clientv3.Client) {
	c.SetEndpoints(l.endpoints[0])
	l.client.Store(c)
}

// next has the client use another member of the etcd than the one that gave this error. One that
// does not answer in time is left once a minute: it may hang, but if it has too much to do, so have
// the others, and directors that move all the time would be the end of that etcd.
func (l *connection) next(than string, err error) {
	l.moving.Lock()
	defer l.moving.Unlock()
	c, all := l.client.Load(), l.endpoints
	stay := connecting // the error may be that of the member before
	if timedOut(err) && c.ActiveConnection().GetState() == connectivity.Ready {
		stay = time.Minute
	}
	if len(all) > 1 && c.Endpoints()[0] == than && (timedOut(err) || unreached(err)) &&
		time.Since(l.left) > stay {
		l.left = time.Now()
		c.SetEndpoints(all[(slices.Index(all, than)+1)%len(all)])
	}
}

// connecting is how long a member of the etcd may take to be connected.
const connecting = time.Second

// awaitConnection waits for that.
func (l *connection) awaitConnection(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, connecting+10*time.Millisecond)
	defer cancel()
	c := l.client.Load().ActiveConnection()
	for st := c.GetState(); st != connectivity.Ready && c.WaitForStateChange(ctx, st); st = c.GetState() {
		c.Connect()
	}
}
