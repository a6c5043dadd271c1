package api

import (
	"context"
	"net/url"
	"time"
)

// MaxTrafficServices is the number of services that one call of [Client.Traffic] may name.
const MaxTrafficServices = 50

// TrafficHistory is the traffic of some virtual servers in the last hour, summed over all directors.
type TrafficHistory struct {
	// Start is the beginning of the first interval, by the clock of the director that answered.
	Start time.Time     `json:"start"`
	Step  time.Duration `json:"step_ns"` // the length of each interval
	// Services has the requested services. An unknown name looks like an idle service.
	Services map[string]TrafficSeries `json:"services"`
	// Missing lists the directors whose current traffic is not included, with the reason.
	Missing map[string]string `json:"missing,omitempty"`
}

// TrafficSeries holds the mean rates per second of each interval. A nil value was not measured. The
// kernel updates its counters about every 2 seconds, so traffic may appear that much later.
type TrafficSeries struct {
	Conns      []*float32 `json:"connections"` // new ones
	PacketsIn  []*float32 `json:"packets_in"`
	PacketsOut []*float32 `json:"packets_out"`
	BytesIn    []*float32 `json:"bytes_in"`
	BytesOut   []*float32 `json:"bytes_out"`
}

// Traffic returns the history of services, which are named as in [Services]: "tcp 192.0.2.80:443". It
// needs no quorum. A director that is too old to keep a history answers with CodeNotFound.
func (c *Client) Traffic(ctx context.Context, services ...string) (TrafficHistory, error) {
	return get[TrafficHistory](ctx, c, "/api/v1/traffic?"+url.Values{"service": services}.Encode())
}
