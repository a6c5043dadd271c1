package scenario

import (
	"errors"
	"fmt"
	"time"
)

// Routing is a backend that has a BGP router, and the faults that announcements must survive.
type Routing interface {
	Router(Router) error
	BGP(BGP) error
	Upgrade(nodes []string) error
	KillWorker(KillWorker) error
	Reconnect(Reconnect) error
	ExpectVia(Via) (string, error)
}

// Router turns a client into the BGP router and default gateway of the other clients.
type Router struct{ Host string }

// BGP is whether the router accepts a director's session or, if Host is the router, any session.
type BGP struct {
	Host  string
	State string        // up or down
	Flap  time.Duration // if not 0: down and up in turn, each for that long
}

func (b *BGP) check() error {
	if b.State == "up" && b.Flap > 0 {
		return errors.New("\"flap\" applies only to \"down\"")
	}
	return nil
}

// KillWorker kills one worker of a daemon. The supervisor restarts it after For.
type KillWorker struct {
	Node   string
	Worker string // checker or bgp
	For    time.Duration
}

// Reconnect makes a client replace its long-lived connections. The nth lives for n times After.
type Reconnect struct {
	Client string
	After  time.Duration
}

// Via claims which directors the router sends a VIP's traffic to.
type Via struct {
	Owner
	Unchanged bool // since the last fault
}

func routingVerbs() []verb {
	return []verb{
		act("router", `turns a client into a BGP router with ECMP. It plays the role of the first `+
			`"neighbor" in the bgp block. The other clients use it to reach VIPs outside their subnet`,
			func(r *Router) []arg { return []arg{at("a client", text("CLIENT", &r.Host))} },
			optional(Routing.Router),
			func(r Router) string { return r.Host + " is the BGP router." }),
		fault("bgp", "takes a director's BGP session down or up, or all sessions if HOST is the router. "+
			"With 'flap', the session alternates between down and up",
			func(b *BGP) []arg {
				return []arg{host(&b.Host), at("up or down", choice(&b.State, "up", "down")),
					opt(key("flap", duration("2s", &b.Flap, 100*time.Millisecond)))}
			},
			optional(Routing.BGP),
			func(b BGP) string {
				if b.Flap > 0 {
					return fmt.Sprintf("BGP on %s alternates between down and up every %v.", b.Host, b.Flap)
				}
				return fmt.Sprintf("BGP on %s is %s.", b.Host, b.State)
			}),
		onHosts("upgrade", "NODE", "simulates clusterd --upgrade, which replaces the worker processes of "+
			"a running daemon",
			optional(Routing.Upgrade), "The daemon on HOSTS is upgraded in place."),
		fault("kill-worker", "kills one worker of a daemon; the supervisor restarts it after the given time",
			func(k *KillWorker) []arg {
				return []arg{node(&k.Node), at("checker or bgp", choice(&k.Worker, "checker", "bgp")),
					at("a duration", duration("1s", &k.For, time.Millisecond))}
			},
			optional(Routing.KillWorker),
			func(k KillWorker) string {
				return fmt.Sprintf("The %s worker on %s is killed, and restarts after %v.", k.Worker, k.Node, k.For)
			}),
		act("reconnect", "makes a client repeatedly close and reopen each of its long-lived connections. "+
			"With 2s, connection 1 is reopened every 2s, connection 2 every 4s, connection 3 every 6s, and so on",
			func(r *Reconnect) []arg {
				return []arg{at("a client", text("CLIENT", &r.Client)),
					at("a duration", duration("2s", &r.After, time.Millisecond))}
			},
			optional(Routing.Reconnect),
			func(r Reconnect) string {
				return fmt.Sprintf("%s reopens its long-lived connections periodically: the first "+
					"connection lasts %v, the second twice as long, and so on.", r.Client, r.After)
			}),
	}
}

func viaClaim() verb {
	return claim("checks that the router has the given next hops (a list or a count) for a VIP. "+
		"'unchanged' also checks that they have not changed since the last fault",
		func(v *Via) []arg {
			v.Count = -1
			return []arg{v.owners("via", "(d1,d2)"), ofVIP(&v.VIP), since(&v.Within, "400ms"),
				opt(flag("unchanged", &v.Unchanged))}
		},
		func(b Backend, v Via) (string, error) {
			r, err := extension[Routing](b)
			if err != nil {
				return "", err
			}
			return r.ExpectVia(v)
		})
}
