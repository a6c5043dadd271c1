package supervisor

import "quorate/cluster/flows"

// Flows is the content of a KindFlows: one of the events of flows.Relay from the checker worker,
// which speaks with the kernel, or an Inject from the cluster worker, which speaks with the other
// directors.
//
// An empty one, which also comes with the checker worker's hello, says that more will follow: older
// versions know nothing of connections.
type Flows struct {
	// why this director does not share its connections; nothing else is said then
	Off        string            `json:"off,omitempty"`
	Host       *flows.Host       `json:"host,omitempty"`
	Programmed *flows.Programmed `json:"programmed,omitempty"`
	Expired    *flows.Expired    `json:"expired,omitempty"`
	Heard      *flows.Heard      `json:"heard,omitempty"`
	Seq        uint64            `json:"seq,omitempty"` // of Heard
	Counted    *flows.Counted    `json:"counted,omitempty"`
	Injected   *flows.Injected   `json:"injected,omitempty"`
	// connections that the checker worker has not passed on since its start, by the reason
	Dropped  map[string]uint64 `json:"dropped,omitempty"`
	Gap      bool              `json:"gap,omitempty"`      // reports of the kernel were lost
	Withheld bool              `json:"withheld,omitempty"` // with Gap: see flows.Gap

	Scan    *flows.Scan    `json:"scan,omitempty"`
	Count   *flows.Count   `json:"count,omitempty"`
	Probe   *flows.Probe   `json:"probe,omitempty"`
	Inject  *flows.Inject  `json:"inject,omitempty"`
	Settled *flows.Settled `json:"settled,omitempty"`
	// up to which Seq the cluster worker has taken what was heard; it gets no more than a bit ahead
	Took uint64 `json:"took,omitempty"`
}
