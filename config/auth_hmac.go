package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/config/internal/lex"
	"quorate/config/internal/source"
	"quorate/config/internal/syntax"
)

// AuthHMAC is the block auth_hmac of a vrrp_instance, of keepalived 2.4.
type AuthHMAC struct {
	Pos Pos
	// Cluster says that there is no such block, and the directors have keys of their own
	// (sign_adverts).
	Cluster    bool
	Keys       []HMACKey
	ActiveKey  Value[int]
	Mode       Value[string]        // enforce, permissive or receive-only
	AntiReplay Value[string]        // time or monotonic
	TimeWindow Value[time.Duration] // 0 with monotonic
}

// HMACKey is one of its keys.
type HMACKey struct {
	Pos    Pos
	ID     int
	File   string // each director reads it there; empty: it is written in the configuration
	Secret string // its octets; empty: File was not read
}

const (
	hmacKeyMin, hmacKeyMax = 32, 64
	hmacWindowMin          = 5 * time.Second // of what follows from advert_int
	hmacWindowMax          = 300 * time.Second
	keyFile                = "file:"
	keyHint                = "use the same 32-byte key on all routers, written as \"hex:\" followed by " +
		"the output of \"openssl rand -hex 32\""
)

func hmacRules() []rule {
	const (
		I = "vrrp_instance"
		H = "vrrp_instance.auth_hmac"
	)
	return []rule{
		{block: I, keyword: "auth_hmac", open: func(d *decoder, s *syntax.Stmt) bool {
			if d.inst.AuthHMAC == nil {
				d.inst.AuthHMAC = &AuthHMAC{Pos: s.Pos}
			}
			return true
		}},
		{block: H, keyword: "key", args: 2, set: hmacKey},
		{block: H, keyword: "active_key", args: 1,
			set: integer(1, 255, func(d *decoder) *Value[int] { return &d.inst.AuthHMAC.ActiveKey })},
		{block: H, keyword: "time_window", args: 1, set: duration(0, time.Second, hmacWindowMax, func(d *decoder) *Value[time.Duration] { return &d.inst.AuthHMAC.TimeWindow })},
		{block: H, keyword: "anti_replay", args: 1, set: choice(
			func(d *decoder) *Value[string] { return &d.inst.AuthHMAC.AntiReplay }, "time", "monotonic")},
		{block: H, keyword: "mode", args: 1, set: choice(
			func(d *decoder) *Value[string] { return &d.inst.AuthHMAC.Mode }, "enforce", "permissive",
			"receive-only")},
	}
}

// hmacKey reads ID VALUE.
func hmacKey(d *decoder, s *syntax.Stmt) {
	d.secret(s)
	w, ok := d.arg(s, 1, "number")
	if !ok {
		return
	}
	id, err := lex.ParseInt(w.Text, 1, 255)
	if err != nil {
		d.unusable(w, "key", "syntax: key NUMBER SECRET, with a number from 1 to 255", err)
		return
	}
	if w, ok = d.arg(s, 2, "key"); !ok {
		return
	}
	k := HMACKey{Pos: w.Pos, ID: int(id)}
	if isMask(w.Text) {
		d.masked(w.Pos, "key")
		return
	}
	if slices.ContainsFunc(d.inst.AuthHMAC.Keys, func(o HMACKey) bool { return o.ID == k.ID }) {
		d.Errorf(s.Pos, "duplicate-keyword", "key", "give it another number",
			"a key with this number already exists")
		return
	}
	if name, is := strings.CutPrefix(w.Text, keyFile); is {
		if k.File, ok = source.Beside(d.src, w.Pos.File.String(), name); !ok {
			d.Errorf(w.Pos, "bad-value", "key", "use an absolute path, such as file:/etc/keepalived/NAME",
				"the path of the key file is not absolute, and the directory of this file on the director is unknown")
			return
		}
	} else if k.Secret, err = HMACSecret(w.Text); err != nil {
		d.Errorf(w.Pos, "bad-value", "key", keyHint, "this key cannot be used: %v", err)
		return
	}
	d.inst.AuthHMAC.Keys = append(d.inst.AuthHMAC.Keys, k)
}

// HMACSecret returns the octets of a key as it is written in a configuration or in the file of a
// key: behind hex:, or as they are. The error does not tell them.
func HMACSecret(text string) (string, error) {
	if digits, is := strings.CutPrefix(text, "hex:"); is {
		b, ok := lex.ParseHex(digits)
		if !ok {
			return "", errors.New("the prefix \"hex:\" must be followed by pairs of hexadecimal digits")
		}
		text = string(b)
	}
	switch n := len(text); {
	case n < hmacKeyMin:
		return "", fmt.Errorf("it is shorter than %d bytes", hmacKeyMin)
	case n > hmacKeyMax:
		return "", fmt.Errorf("it is longer than %d bytes", hmacKeyMax)
	}
	return text, nil
}

// finishHMAC applies what the rest of the instance says.
func (d *decoder) finishHMAC(i *Instance) {
	h := i.AuthHMAC
	if h == nil {
		return
	}
	if i.AuthType.Set {
		d.Warnf(i.AuthType.Pos, "ignored", "authentication",
			"delete the authentication block",
			"the authentication block is ignored because auth_hmac is set, as in keepalived")
		i.AuthType, i.AuthPass = Value[string]{}, Value[string]{}
	}
	known := slices.ContainsFunc(h.Keys, func(k HMACKey) bool { return k.ID == h.ActiveKey.V })
	switch {
	case !h.ActiveKey.Set:
		d.Errorf(h.Pos, "missing-keyword", "active_key", "add: active_key NUMBER, with the number of one "+
			"of the keys",
			"auth_hmac has no active_key, so keepalived would neither sign nor verify adverts")
	case !known && len(h.Keys) == 0:
		d.Errorf(h.Pos, "missing-keyword", "key", "add: key 1 SECRET; "+keyHint,
			"auth_hmac has no usable key")
	case !known:
		d.Errorf(h.ActiveKey.Pos, "bad-value", "active_key", "use the number of a defined key",
			"active_key %d is not a defined key, so keepalived would neither sign nor verify adverts",
			h.ActiveKey.V)
	}
	def(&h.Mode, "enforce")
	if i.Strict.V && h.Mode.V != "enforce" {
		d.Warnf(h.Mode.Pos, "strict", "mode", "use: mode enforce",
			"strict mode requires \"mode enforce\", so the configured mode is ignored")
		h.Mode.V = "enforce"
	}
	def(&h.AntiReplay, "time")
	if h.AntiReplay.V == "time" {
		def(&h.TimeWindow, min(max(3*i.AdvertInt.V.Truncate(time.Second), hmacWindowMin), hmacWindowMax))
		return
	}
	if h.TimeWindow.Set {
		d.Warnf(h.TimeWindow.Pos, "ignored", "time_window", `delete it, or use "anti_replay time"`,
			`time_window has no effect with "anti_replay monotonic"`)
	}
	h.TimeWindow.V = 0
}

// clusterKeys has the adverts of an instance signed with the cluster's keys, unless it says
// something else about that. Their numbers are not compared with a clock: one that is wrong would
// make a second owner.
func (d *decoder) clusterKeys(i *Instance) {
	on := d.cfg.Cluster.SignAdverts
	switch {
	case !on.V || i.AuthHMAC != nil || len(d.cfg.Cluster.Peers) > 0:
	case i.AuthType.Set:
		d.Warnf(i.AuthType.Pos, "ignored", "authentication",
			"delete the authentication block: a password is weaker than signed adverts",
			"vrrp_instance %s has an authentication block, which overrides sign_adverts, so its adverts "+
				"are not signed with the cluster's keys", i.Name)
	default:
		i.AuthHMAC = &AuthHMAC{Pos: on.Pos, Cluster: true}
		def(&i.AuthHMAC.Mode, "enforce")
		def(&i.AuthHMAC.AntiReplay, "monotonic")
	}
}

// WithoutCluster returns the configuration as a router has it that belongs to no cluster, which has
// no keys of one and no fast takeover.
func (cfg *Config) WithoutCluster() *Config {
	out := *cfg
	out.timings = nil
	out.Instances = slices.Clone(cfg.Instances)
	for n, i := range out.Instances {
		if i.AuthHMAC != nil && i.AuthHMAC.Cluster {
			own := *i
			own.AuthHMAC = nil
			out.Instances[n] = &own
		}
	}
	return &out
}

// SignsForCluster says whether an instance needs the keys of the cluster.
func (cfg *Config) SignsForCluster() bool {
	return slices.ContainsFunc(cfg.Instances,
		func(i *Instance) bool { return i.AuthHMAC != nil && i.AuthHMAC.Cluster })
}

// KeyFiles returns the files that keys are read from, in file order, each once.
func (cfg *Config) KeyFiles() (files []Value[string]) {
	for _, i := range cfg.Instances {
		if i.AuthHMAC == nil {
			continue
		}
		for _, k := range i.AuthHMAC.Keys {
			if k.File != "" && !slices.ContainsFunc(files,
				func(f Value[string]) bool { return f.V == k.File }) {
				files = append(files, Value[string]{V: k.File, Set: true, Pos: k.Pos})
			}
		}
	}
	return files
}

// WithKeys returns the configuration with the keys that were read from files, by path. What this
// one has stays as it is: a running machine compares the two.
func (cfg *Config) WithKeys(secrets map[string]string) *Config {
	out := *cfg
	out.Instances = slices.Clone(cfg.Instances)
	for n, i := range out.Instances {
		if i.AuthHMAC == nil {
			continue
		}
		own, h := *i, *i.AuthHMAC
		h.Keys = slices.Clone(h.Keys)
		for k := range h.Keys {
			if f := h.Keys[k].File; f != "" {
				h.Keys[k].Secret = secrets[f]
			}
		}
		own.AuthHMAC = &h
		out.Instances[n] = &own
	}
	return &out
}

func (h *AuthHMAC) at() Pos {
	if h == nil {
		return Pos{}
	}
	return h.Pos
}

// Shown is what may be told of it.
func (h *AuthHMAC) Shown() string {
	if h == nil {
		return "none"
	}
	if h.Cluster {
		return "keys of the cluster"
	}
	ids := map[int]bool{}
	for _, k := range h.Keys {
		ids[k.ID] = true
	}
	text := "mode " + h.Mode.V
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		text += fmt.Sprintf(", key %d %s", id, Stars)
	}
	text += fmt.Sprintf(", active_key %d, anti_replay %s", h.ActiveKey.V, h.AntiReplay.V)
	if h.TimeWindow.V != 0 {
		text += ", time_window " + lex.FormatSeconds(h.TimeWindow.V)
	}
	return text
}

// refusesHMAC says why a router refuses the adverts of another because of auth_hmac; empty: it does
// not. The phrase goes between the names of the two. Keys in files are taken to be the same under one
// path.
func (h *AuthHMAC) refusesHMAC(other *AuthHMAC) string {
	signed := other != nil && other.Mode.V != "receive-only"
	switch {
	case !signed && h != nil && h.Mode.V == "enforce":
		return "requires signed adverts, unlike"
	case !signed:
		return ""
	case h == nil:
		return "has no auth_hmac, unlike"
	case h.Cluster != other.Cluster:
		return "has different keys than"
	}
	key := func(a *AuthHMAC) HMACKey {
		if n := slices.IndexFunc(a.Keys, func(k HMACKey) bool { return k.ID == other.ActiveKey.V }); n >= 0 {
			return a.Keys[n]
		}
		return HMACKey{}
	}
	mine, theirs := key(h), key(other)
	switch {
	case theirs.ID == 0: // told there
		return ""
	case mine.ID == 0:
		return fmt.Sprintf("lacks auth_hmac key %d, which is the active_key on", theirs.ID)
	case mine.File == theirs.File && mine.Secret != theirs.Secret:
		return fmt.Sprintf("does not have the same secret for auth_hmac key %d as", theirs.ID)
	}
	return ""
}
