package agent

import (
	"net/http"
	"slices"
	"strings"

	"quorate/agent/internal/httpreq"
	"quorate/agent/messenger"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/node"
)

// topicAlerts is what people were told, so that whoever leads next does not say it again.
const topicAlerts = "alerts"

func (s *Server) openMessenger() {
	s.messenger = messenger.New(messenger.Config{Dir: s.self.Dir, Fleet: s.fleet, Feed: s.events,
		Policy: s.self.Gens.Policy, Log: s.self.Log.With("part", "messages"),
		Publish:  func(b []byte) error { return s.peers.Publish(topicAlerts, b) },
		Finding:  func(c node.Condition) { s.self.SetCondition(c, "messages") },
		Services: s.ownServices,
		Store:    func() cluster.Store { return s.store.Current() }})
}

// tellMessenger has it tell whom the configuration names that is saved here. Most of one that names
// nobody need not be read.
func (s *Server) tellMessenger() {
	s.informing.Lock()
	defer s.informing.Unlock()
	g, err := s.self.Gens.Active()
	if err != nil {
		return // the status says so
	}
	named := false
	for _, text := range g.Files {
		named = named || slices.ContainsFunc([]string{"notification_email", "webhook"},
			func(word string) bool { return strings.Contains(text, word) })
	}
	c := &config.Config{}
	if named {
		if cfg, ds := s.renderer.Parse(g.Main, g.Files, s.self.Name()); cfg != nil && !ds.HasErrors() {
			c = cfg
		}
	}
	s.messenger.Configure(c)
}

func (s *Server) handleNotifyTest(r *http.Request) (any, error) {
	httpreq.Describe(r, "a test message to all recipients")
	cfg, err := s.self.ActiveConfig()
	if err != nil {
		return nil, err
	}
	return api.NotifyTest{From: s.self.Name(),
		Deliveries: s.messenger.Test(r.Context(), cfg, s.auth.Author(r, ""))}, nil
}

// handleDeliver sends a message for a director that does not reach who is to get it. That needs no
// quorum, and changes nothing.
func (s *Server) handleDeliver(r *http.Request) (any, error) {
	var l messenger.Letter
	if err := httpreq.ReadJSON(r, &l); err != nil {
		return nil, err
	}
	cfg, err := s.self.ActiveConfig()
	if err != nil {
		return nil, err
	}
	return s.messenger.Deliver(r.Context(), cfg, l), nil
}
