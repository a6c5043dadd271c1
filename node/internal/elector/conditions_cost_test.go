package elector

import (
	"fmt"
	"strings"
	"testing"

	"quorate/config"
	"quorate/node/internal/event"
)

// The worker asks for the conditions every second, so healthy instances must not format messages.
func TestConditionsOfHealthyInstancesAreCheap(t *testing.T) {
	var text strings.Builder
	for k := 1; k <= 255; k++ {
		fmt.Fprintf(&text, "vrrp_instance V%d {\n interface eth0\n virtual_router_id %[1]d\n"+
			" virtual_ipaddress {\n 10.0.0.%[1]d\n }\n}\n", k)
	}
	cfg, _ := config.Parse("k", config.Files{"k": text.String()}, config.Options{})
	e := NewElector()
	e.Step(0, event.Configure{Config: cfg})
	if n := testing.AllocsPerRun(5, func() { e.Conditions(0) }); n > 10 {
		t.Errorf("%v allocations for %d instances", n, len(cfg.Instances))
	}
}
