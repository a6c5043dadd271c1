package ipvs

import (
	"net/netip"
	"slices"
)

// Hashes reports whether the scheduler maps clients to destinations through a lookup table. The
// kernel fills that table in the order in which the destinations were added, so two directors
// agree only if they added them in the same order.
func (s Service) Hashes() bool {
	return s.Scheduler == "sh" || s.Scheduler == "mh" || s.Scheduler == "dh"
}

// addInOrder puts the additions to each hashing service into the order of desired, which is keepalived's.
func addInOrder(ops []Op, desired Table) {
	places := map[Key][]int{} // of the additions in ops
	for _, e := range desired {
		if e.Service.Hashes() {
			places[e.Service.Key.normal()] = nil
		}
	}
	type id struct {
		service Key
		server  netip.AddrPort
	}
	additions := map[id]Op{}
	for i, op := range ops {
		key := op.Service.Key
		if list, hashes := places[key]; hashes && op.Kind == AddDestination {
			places[key], additions[id{key, op.Destination.AddrPort()}] = append(list, i), op
		}
	}
	for _, e := range desired {
		key := e.Service.Key.normal()
		for _, d := range e.Destinations {
			at := id{key, forService(d, e.Service).AddrPort()}
			if op, added := additions[at]; added {
				delete(additions, at)
				ops[places[key][0]], places[key] = op, places[key][1:]
			}
		}
	}
}

// Reorder returns the fewest MoveDestination operations that make the hashing services in actual
// look as if their destinations had been added in the order of desired. Actual must come from
// [Backend.Entries], which keeps the kernel's order. Reorder adds, removes and edits nothing.
//
// While a destination is moved, the kernel treats it as removed. Switch off
// net.ipv4.vs.expire_nodest_conn before applying the operations, or its connections may be closed.
func Reorder(desired, actual Table) (ops []Op) {
	have := make(map[Key]Entry, len(actual))
	for _, e := range actual {
		have[e.Service.Key.normal()] = e
	}
	for _, want := range desired {
		e := have[want.Service.Key.normal()]
		if !e.Service.Hashes() {
			continue
		}
		// The kernel lists the destination that was added last first.
		position := make(map[netip.AddrPort]int, len(e.Destinations))
		for i, d := range e.Destinations {
			position[d.AddrPort()] = i
		}
		previous, moving := len(e.Destinations), false
		for _, w := range want.Destinations {
			at := forService(w, want.Service).AddrPort()
			i, there := position[at]
			if !there {
				continue
			}
			delete(position, at) // if a destination is listed twice, the first counts
			if moving = moving || i > previous; moving {
				d := e.Destinations[i]
				d.ReservedWeight = w.ReservedWeight
				ops = append(ops, Op{Kind: MoveDestination, Service: Service{Key: e.Service.Key},
					Destination: d.settings()})
			}
			previous = i
		}
	}
	return ops
}

// Steps returns the kernel commands that implement the operation, which is usually the operation
// itself. A backend sends them back to back, because the states in between must be brief. The
// result is appended to steps.
func (o Op) Steps(steps []Op) []Op {
	if o.Kind == MoveDestination {
		steps = append(steps, deletion(o.Service, o.Destination))
		o.Kind = AddDestination
	}
	d := o.Destination
	if d.Weight == 0 && d.ReservedWeight > 0 && o.Kind != DeleteDestination {
		reserve := o
		reserve.Destination.Weight = d.ReservedWeight
		steps = append(steps, reserve)
		o.Kind = EditDestination
	}
	return append(steps, o)
}

// The mh scheduler as distributions build it (CONFIG_IP_VS_MH_TAB_INDEX=12). It fills its lookup
// table in rounds. In each round a destination takes as many slots as its weight divided by the
// greatest common divisor of all weights, halved until the largest is below mhMaxTurns.
const (
	mhSlots    = 4093
	mhMaxTurns = 64
	// With at least four rounds, the last and incomplete round gives no destination more than a
	// quarter on top of its share.
	mhMinRounds = 4
)

// BalanceMH rounds the weights of a large mh service, so that the kernel gives every destination
// its share of the lookup table. Without it, 200 destinations of weight 100 and one of weight 99
// take 50 slots each per round, and the table is full after 82 of them.
//
// It changes nothing if the table holds four rounds, which is always so for up to 16 destinations.
// Otherwise it rounds to multiples of a step. The step divides the ReservedWeight of all
// destinations where possible, so that those at their configured weight keep it.
func BalanceMH(list []Destination) {
	var common, configured, largest int
	for _, d := range list {
		common, configured = gcd(common, d.slotWeight()), gcd(configured, d.ReservedWeight)
		largest = max(largest, d.slotWeight())
	}
	if largest == 0 {
		return
	}
	shift := 0
	for largest/common>>shift >= mhMaxTurns {
		shift++
	}
	round := 0
	for _, d := range list {
		if w := d.slotWeight(); w > 0 {
			round += max(1, w/common>>shift)
		}
	}
	if round <= mhSlots/mhMinRounds {
		return
	}
	// Very large services keep a few levels of weight, at the price of fewer rounds.
	levels := max(1, mhSlots/mhMinRounds/len(list), min(4, mhSlots/len(list)))
	step := (largest + levels - 1) / levels
	for s := step; s <= min(2*step, configured); s++ {
		if configured%s == 0 {
			step = s
			break
		}
	}
	nearest := func(w int) int {
		if w <= 0 {
			return w
		}
		return step * min(max(1, (w+step/2)/step), MaxWeight/step)
	}
	for i := range list {
		list[i].Weight, list[i].ReservedWeight = nearest(list[i].Weight), nearest(list[i].ReservedWeight)
	}
}

// slotWeight is the weight by which mh gives the destination slots.
func (d Destination) slotWeight() int {
	if d.Weight > 0 {
		return d.Weight
	}
	return d.ReservedWeight
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// KeepReservedWeights copies the reserved weights of an earlier model into m, which was read from
// the kernel. The kernel does not report them. If another program has set a weight to 0, the earlier
// weight is the reserved one.
func (m Model) KeepReservedWeights(earlier Model) {
	for key, service := range m.services {
		if service.settings.Scheduler != "mh" {
			continue
		}
		before := earlier.services[key].destinations
		for i := range service.destinations {
			d := &service.destinations[i]
			if d.weight != 0 {
				continue
			}
			same := func(o destination) bool { return o.addr == d.addr && o.port == d.port }
			if at := slices.IndexFunc(before, same); at >= 0 {
				d.reserved = max(before[at].reserved, uint16(before[at].weight))
			}
		}
	}
}
