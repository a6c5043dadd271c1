package releaser

import (
	"fmt"
	"sync"

	"quorate/internal/base/fdlimit"
	"quorate/internal/rules/stranded"
	"quorate/node"
)

// task is a part of the feature that a host may be unable to do.
type task struct{ key, effect, remedy string }

var (
	listingSockets = task{"list of sockets for release_clients", "clients of this director are not released after a move",
		"load the kernel module: modprobe tcp_diag"}
	listingPublished = task{"list of DNAT connections for release_clients", "clients of published ports are not released after a move",
		"load the kernel module: modprobe nf_conntrack_netlink"}
	closing = task{"closing of sockets for release_clients", "this host's programs keep their connections after a move",
		"use a kernel with CONFIG_INET_DIAG_DESTROY, or turn on TCP keepalive in the service"}
	sending = task{"resets for release_clients", "this director cannot release clients",
		"let clusterd have the capability CAP_NET_RAW"}
)

const omittedKey = "number of VIPs with release_clients"

// remarks tells the worker what this host cannot do. None of it costs a VIP, so the cluster stays HEALTHY.
type remarks struct {
	set  func(key string, c node.Condition)
	mu   sync.Mutex
	told map[string]string
}

func (r *remarks) tell(key, text, remedy string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.told[key] == text {
		return
	}
	if r.told == nil {
		r.told = map[string]string{}
	}
	r.told[key] = text
	r.set(key, node.Condition{Text: text, Todo: remedy, Remark: true})
}

// failed reports the result of a task. err may be nil.
func (r *remarks) failed(t task, err error) {
	if err == nil {
		r.tell(t.key, "", "")
		return
	}
	r.tell(t.key, fmt.Sprintf("release_clients: %s: %v", t.effect, err), fdlimit.Remedy(err, t.remedy))
}

func (r *remarks) omitted(n int) {
	text := ""
	if n > 0 {
		text = fmt.Sprintf("release_clients applies only to the first %d VIPs, and not to %d more", stranded.MaxVIPs, n)
	}
	r.tell(omittedKey, text, `add "release_clients off INSTANCE" to the cluster block for the instances that do not need it`)
}

func (r *remarks) clear() {
	for _, t := range []task{listingSockets, listingPublished, closing, sending} {
		r.failed(t, nil)
	}
}
