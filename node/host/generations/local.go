package generations

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"quorate/cluster"
	"quorate/node"
)

// Files with the changes that apply to this director only. Each holds a list of at most one element.
const (
	localOverrides = "local-overrides.json"
	localConfig    = "local-config.json"
)

// LocalOverrides take precedence over the cluster's overrides on one director.
type LocalOverrides struct {
	Servers []node.ServerOrder `json:"servers,omitempty"`
	// Masked are the cluster's overrides that Servers knowingly replaced. Adopting may overwrite only these.
	Masked []node.ServerOrder `json:"masked,omitempty"`
	Drain  *node.VIPOrder     `json:"drain,omitempty"`
	// Undrain is a cluster-wide drain that this director ignores. A later drain applies again.
	Undrain *node.VIPOrder `json:"undrain,omitempty"`
	// Dropped is the drain that this director sets when a member has recovered the cluster without it.
	Dropped *node.VIPOrder `json:"dropped,omitempty"`
	// Clone is the drain that a host sets when it finds another one running with its key.
	Clone *node.VIPOrder `json:"clone,omitempty"`
}

// VIPOrders returns the VIP overrides in effect, given those of the cluster.
func (l LocalOverrides) VIPOrders(shared []node.VIPOrder) (list []node.VIPOrder) {
	for _, o := range []*node.VIPOrder{l.Clone, l.Dropped, l.Drain} { // the first drain applies
		if o != nil {
			list = append(list, *o)
		}
	}
	for _, o := range shared {
		if l.Undrain == nil || !l.Undrain.Same(o) {
			o.Local, o.Dropped, o.Barred = false, false, false // no other member may set these
			list = append(list, o)
		}
	}
	return list
}

// ServerOrders returns the real server overrides in effect, given those of the cluster.
func (l LocalOverrides) ServerOrders(shared []node.ServerOrder) []node.ServerOrder {
	return slices.Concat(shared, l.Servers) // the last one for a server applies
}

// LocalOverrides reads the local overrides.
func (s *Dir) LocalOverrides() (LocalOverrides, error) {
	list, err := loadList[LocalOverrides](s, localOverrides)
	if err != nil || len(list) == 0 {
		return LocalOverrides{}, err
	}
	return list[0], nil
}

// SaveLocalOverrides replaces the local overrides.
func (s *Dir) SaveLocalOverrides(l LocalOverrides) error {
	_, err := saveList(s, localOverrides, []LocalOverrides{l})
	return err
}

// LocalConfig is a configuration that one director runs in place of the active generation. The
// workers still report the number of the active generation.
type LocalConfig struct {
	// Base is the generation that it first replaced, or zero if there was none.
	Base cluster.Pointer `json:"base"`
	// Path is where the main file was read from.
	Path string `json:"path,omitempty"`
	// Content has the files, author and message. Its number has no meaning.
	Content cluster.Generation `json:"content"`
}

// LocalConfig reads the local configuration. It returns nil if there is none.
func (s *Dir) LocalConfig() (*LocalConfig, error) {
	list, err := loadList[LocalConfig](s, localConfig)
	if err == nil && len(list) == 0 || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	if err == nil {
		err = list[0].Content.Check()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the local configuration in %s: %w", localConfig, err)
	}
	return &list[0], nil
}

// SaveLocalConfig replaces the local configuration, or deletes it if c is nil.
func (s *Dir) SaveLocalConfig(c *LocalConfig) error {
	list := []LocalConfig{}
	if c != nil {
		c.Content.Number = max(c.Base.Number, 1)
		if err := c.Content.Seal(); err != nil {
			return err
		}
		list = append(list, *c)
	}
	_, err := saveList(s, localConfig, list)
	return err
}

// Running returns the local configuration if there is an intact one, and otherwise Active.
func (s *Dir) Running() (cluster.Generation, error) {
	if local, _ := s.LocalConfig(); local != nil {
		return local.Content, nil
	}
	return s.Active()
}
