package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"quorate/config"
	"quorate/node"
)

// Local lists the changes that apply to one director only. They need no cluster quorum, and last
// until they are adopted or discarded.
type Local struct {
	Node    string             `json:"node"`
	Config  *LocalConfig       `json:"config,omitempty"`
	Servers []node.ServerOrder `json:"servers,omitempty"`
	Drain   *node.VIPOrder     `json:"drain,omitempty"`
	Undrain *node.VIPOrder     `json:"undrain,omitempty"` // the cluster-wide drain that the director ignores
}

// Empty reports whether there are no changes.
func (l Local) Empty() bool {
	return l.Config == nil && len(l.Servers) == 0 && l.Drain == nil && l.Undrain == nil
}

// LocalConfig describes a configuration that a director runs in place of the active generation.
type LocalConfig struct {
	Base    int64     `json:"base"` // the generation that it first replaced
	Author  string    `json:"author"`
	Time    time.Time `json:"time"`
	Message string    `json:"message,omitempty"`
	// Changes are the first differences from the active generation, and More counts the rest.
	Changes []string `json:"changes"`
	More    int      `json:"more,omitempty"`
}

// LocalPart selects one kind of local change. The zero value selects all.
type LocalPart string

// Kinds of local change.
const (
	LocalPartConfig  LocalPart = "config"
	LocalPartServers LocalPart = "rs"
	LocalPartDrain   LocalPart = "drain"
)

// Includes reports whether p selects the given kind.
func (p LocalPart) Includes(kind LocalPart) bool { return p == "" || p == kind }

// Check rejects an unknown kind.
func (p LocalPart) Check() error {
	if p.Includes(LocalPartConfig) || p == LocalPartServers || p == LocalPartDrain {
		return nil
	}
	return Errorf(CodeUsage, "unknown kind of local change %.40q: expected config, rs or drain", string(p))
}

// Only returns the changes that p selects.
func (l Local) Only(p LocalPart) Local {
	if !p.Includes(LocalPartConfig) {
		l.Config = nil
	}
	if !p.Includes(LocalPartServers) {
		l.Servers = nil
	}
	if !p.Includes(LocalPartDrain) {
		l.Drain, l.Undrain = nil, nil
	}
	return l
}

// LocalPushRequest is the body of POST /api/v1/local/config. The fields are those of [PushRequest].
type LocalPushRequest struct {
	Author    string            `json:"author,omitempty"`
	Message   string            `json:"message,omitempty"`
	Main      string            `json:"main"`
	Files     map[string]string `json:"files"`
	Packed    []byte            `json:"packed,omitempty"`
	Path      string            `json:"path,omitempty"`
	Strict    bool              `json:"strict,omitempty"`
	DryRun    bool              `json:"dry_run,omitempty"`
	ForceVRID bool              `json:"force_vrid,omitempty"`
	Masked    bool              `json:"restore_masks,omitempty"` // see PushRequest
	// Force accepts a change of the advert format, and the removal of most real servers.
	Force bool `json:"force,omitempty"`
}

// LocalPushResult is the response to a [LocalPushRequest].
type LocalPushResult struct {
	Node string `json:"node"`
	// Config is nil if the files equal the active generation, which the director then runs.
	Config      *LocalConfig        `json:"config,omitempty"`
	Diagnostics []config.Diagnostic `json:"diagnostics,omitempty"`
}

const localPath = "/api/v1/local"

// Local returns the director's local changes.
func (c *Client) Local(ctx context.Context) (Local, error) { return get[Local](ctx, c, localPath) }

// LocalFiles returns the director's local configuration.
func (c *Client) LocalFiles(ctx context.Context) (Generation, error) {
	return get[Generation](ctx, c, "/api/v1/generations/local")
}

// PushLocal makes the director run a configuration in place of the active generation.
func (c *Client) PushLocal(ctx context.Context, r LocalPushRequest) (res LocalPushResult, err error) {
	if r.Packed, err = sendable(r.Main, r.Files); err != nil {
		return res, err
	}
	if r.Packed != nil {
		r.Files = nil
	}
	return call[LocalPushResult](ctx, c, http.MethodPost, localPath+"/config", r)
}

// AdoptLocal makes the director's local overrides cluster-wide, and returns them. To adopt a local
// configuration, use [PushRequest.Adopt].
func (c *Client) AdoptLocal(ctx context.Context, p LocalPart) (Local, error) {
	return call[Local](ctx, c, http.MethodPost, localPath+"/adopt?only="+url.QueryEscape(string(p)), nil)
}

// DiscardLocal deletes the director's local changes, and returns them.
func (c *Client) DiscardLocal(ctx context.Context, p LocalPart) (Local, error) {
	return call[Local](ctx, c, http.MethodDelete, localPath+"?only="+url.QueryEscape(string(p)), nil)
}

// Lines describes each change in one line.
func (l Local) Lines() (lines []string) {
	if c := l.Config; c != nil {
		text := "configuration pushed by " + c.Author
		if c.Message != "" {
			text += " (" + c.Message + ")"
		}
		changes := cmp.Or(strings.Join(c.Changes, "; "), "it changes no settings on this director")
		if c.More > 0 {
			changes += fmt.Sprintf("; and %d more", c.More)
		}
		lines = append(lines, text+": "+changes)
	}
	for _, o := range l.Servers {
		if o.Local = false; o.Service != "" {
			o.Server += " in " + o.Service
		}
		lines = append(lines, "real server "+o.Server+": "+o.String())
	}
	if l.Drain != nil {
		lines = append(lines, l.Drain.String())
	}
	if l.Undrain != nil {
		lines = append(lines, "undrained locally, but the cluster still lists this director as "+
			l.Undrain.String())
	}
	return lines
}
