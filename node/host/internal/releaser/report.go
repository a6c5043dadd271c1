package releaser

import (
	"fmt"
	"strings"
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
	probing = task{"kernel for drain_connections", "this director cannot pass packets on to a former owner",
		"load the kernel modules: modprobe -a nft_dup_netdev nft_dup_ipv4"}
	forwarding = task{"rules for drain_connections", "this director could not pass packets on to a former owner",
		"see clusterctl doctor, and the log of the checker worker"}
	forwarding6 = task{"IPv6 for drain_connections",
		"this director cannot pass IPv6 packets on to a former owner", "run clusterd outside a user namespace"}
	listening = task{"path test for drain_connections", "this director cannot test the paths from the others",
		"let clusterd have the capability CAP_NET_RAW"}
	deafening = task{"virtual MAC address for drain_connections", "this director may reset clients of the owner",
		"load the kernel module: modprobe nft_fib_ipv6"}
	silencing = task{"ARP rule for drain_connections", "this director cannot finish connections after a move",
		"use a kernel with CONFIG_NF_TABLES_ARP"}
	unkeeping = task{"kept address for drain_connections", "this director still has a VIP on lo",
		"wait: the kernel removes it when the time of drain_connections is up"}
)

// keyword returns the line that a task belongs to.
func (t task) keyword() string { return t.key[strings.LastIndex(t.key, " ")+1:] }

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
	r.tell(t.key, fmt.Sprintf("%s: %s: %v", t.keyword(), t.effect, err), fdlimit.Remedy(err, t.remedy))
}

func (r *remarks) omitted(s stranded.Site) {
	text := ""
	if n := s.Omitted; n > 0 {
		text = fmt.Sprintf("release_clients applies only to the first %d VIPs, and not to %d more", stranded.MaxVIPs, n)
	}
	r.tell(omittedKey, text, `add "release_clients off INSTANCE" to the cluster block for the instances that do not need it`)
	if text = ""; s.Undrained > 0 {
		text = fmt.Sprintf("drain_connections applies only to the first %d VIPs, and not to %d more",
			stranded.MaxDrained, s.Undrained)
	}
	r.tell("number of VIPs with drain_connections", text, "name only the instances that need it on that line")
}

func (r *remarks) clear() {
	for _, t := range []task{listingSockets, listingPublished, closing, sending, probing, forwarding,
		forwarding6, listening, deafening, silencing} {
		r.failed(t, nil)
	}
}
