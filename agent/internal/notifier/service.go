package notifier

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"quorate/agent/internal/auth"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/local"
	"quorate/agent/messenger"
	"quorate/agent/push"
	"quorate/api"
	"quorate/config"
)

// Topic carries the record of sent notifications, so that the next leader does not repeat them.
const Topic = "alerts"

// Service configures a Messenger and serves its requests.
type Service struct {
	Self      *local.Self
	Auth      *auth.Authenticator
	Messenger *messenger.Messenger
	Renderer  *push.Renderer

	mu         sync.Mutex // serialises Reload
	recipients atomic.Pointer[config.Config]
}

// Recipients returns the settings for mail and webhooks of the last Reload, or nil.
func (s *Service) Recipients() *config.Config { return s.recipients.Load() }

// Reload gives the Messenger the recipients of the active generation. A configuration that names
// none is not parsed.
func (s *Service) Reload() {
	s.mu.Lock()
	defer s.mu.Unlock()
	g, err := s.Self.Gens.Running()
	if err != nil {
		return // the status reports it
	}
	named := false
	for _, text := range g.Files {
		named = named || slices.ContainsFunc([]string{"notification_email", "webhook"},
			func(word string) bool { return strings.Contains(text, word) })
	}
	c := &config.Config{}
	if named {
		if cfg, ds := s.Renderer.Parse(g.Main, g.Files, s.Self.Name()); cfg != nil && !ds.HasErrors() {
			c = cfg
		}
	}
	s.Messenger.Configure(c)
	kept := &config.Config{Global: c.Global} // not the services, which may be many
	kept.Cluster.Webhooks = c.Cluster.Webhooks
	s.recipients.Store(kept)
}

// HandleTest sends a test message to all recipients.
func (s *Service) HandleTest(r *http.Request) (any, error) {
	httpreq.Describe(r, "a test message to all recipients")
	cfg, err := s.Self.RunningConfig()
	if err != nil {
		return nil, err
	}
	return api.NotifyTest{From: s.Self.Name(),
		Deliveries: s.Messenger.Test(r.Context(), cfg, s.Auth.Author(r, ""))}, nil
}

// HandleDeliver relays a message for a director that cannot reach the recipient. It needs no quorum
// and changes nothing.
func (s *Service) HandleDeliver(r *http.Request, l messenger.Letter) (any, error) {
	cfg, err := s.Self.RunningConfig()
	if err != nil {
		return nil, err
	}
	return s.Messenger.Deliver(r.Context(), cfg, l), nil
}
