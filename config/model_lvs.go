package config

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/config/internal/redact"
)

// VirtualServer is a virtual_server block with an address and port.
type VirtualServer struct {
	Pos  Pos
	Addr Value[netip.Addr]
	Port Value[int]
	// TCP, UDP or SCTP; keepalived defaults to UDP, the file should say
	Protocol  Value[string]
	LBAlgo    Value[string]        // lb_algo or lvs_sched: wlc
	LBKind    Value[string]        // lb_kind or lvs_method: NAT, DR or TUN
	DelayLoop Value[time.Duration] // 60 s
	// persistence_timeout, seconds; 0 = off, 360 when written without value
	Persistence            Value[int]
	PersistenceGranularity Value[netip.Addr]
	Alpha                  Value[bool]
	Quorum                 Value[int] // 1
	// defaults for the checkers of every real server
	ConnectTimeout    Value[time.Duration]
	Retry             Value[int]
	DelayBeforeRetry  Value[time.Duration]
	Warmup            Value[time.Duration]
	Weight            Value[int]  // default of the real servers, 1
	InhibitOnFailure  Value[bool] // default of the real servers
	RealServers       []*RealServer
	FWMark            Value[int]    // virtual_server fwmark N: instead of an address
	Group             Value[string] // virtual_server group NAME: instead of an address
	IPFamily          Value[string] // inet or inet6
	OPS               bool
	SchedFlags        []string // flag-1 ... mh-fallback, as written
	Tunnel            *Tunnel
	PersistenceBits   int // persistence_granularity as a prefix length; 0: the whole address
	PersistenceEngine Value[string]
	HASuspend         bool
	OwnerOnly         bool        // only the director that has the address balances
	Flows             Value[bool] // see Syncs
	Omega             bool
	Hysteresis        Value[int]
	QuorumUp          *Command
	QuorumDown        *Command
	SorryServer       *SorryServer
	VirtualHost       Value[string]
	SMTPAlert         Value[bool]
	// Of ours, see checker.PoolConfig.
	PanicThreshold Value[int] // percent
	SlowStart      Value[time.Duration]
	FlapDamping    Value[time.Duration]
}

// Syncs reports whether the cluster's connection sync covers the virtual server, provided that it is on.
func (v *VirtualServer) Syncs() bool { return v.Flows.V || !v.Flows.Set }

// String names a virtual server as the file does: IP PORT, fwmark N or group NAME.
func (v *VirtualServer) String() string {
	switch {
	case v.FWMark.Set:
		return fmt.Sprintf("fwmark %d", v.FWMark.V)
	case v.Group.Set:
		return "group " + v.Group.V
	}
	return fmt.Sprintf("%s %d", v.Addr.V, v.Port.V)
}

// Short is the same in one word: 192.0.2.80:443, the name of the group, or fwmark-7.
func (v *VirtualServer) Short() string {
	switch {
	case v.FWMark.Set:
		return fmt.Sprintf("fwmark-%d", v.FWMark.V)
	case v.Group.Set:
		return v.Group.V
	}
	return netip.AddrPortFrom(v.Addr.V, uint16(v.Port.V)).String()
}

// Servers are where clients of the service may be sent to, the sorry server last.
func (v *VirtualServer) Servers() []netip.AddrPort {
	var list []netip.AddrPort
	for _, r := range v.RealServers {
		list = append(list, netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V)))
	}
	if s := v.SorryServer; s != nil {
		port := s.Port.V
		if s.LBKind.V != "NAT" {
			port = v.Port.V // the packet is not rewritten
		}
		list = append(list, netip.AddrPortFrom(s.Addr.V, uint16(port)))
	}
	return list
}

// Name is what a service is called in findings: no other one has the same.
func (v *VirtualServer) Name() string {
	name := "virtual_server " + v.String()
	switch {
	case v.FWMark.Set && v.IPFamily.Set:
		return name + " " + v.IPFamily.V // the same mark may stand for both families
	case v.FWMark.Set:
		return name
	}
	return name + " " + v.Protocol.V
}

// RealServer is a real_server block.
type RealServer struct {
	Pos              Pos
	Addr             Value[netip.Addr]
	Port             Value[int]
	Weight           Value[int] // 1
	LBKind           Value[string]
	InhibitOnFailure Value[bool]
	// defaults for its checkers; when unset the virtual server's
	Alpha            Value[bool]
	ConnectTimeout   Value[time.Duration]
	Retry            Value[int]
	DelayBeforeRetry Value[time.Duration]
	DelayLoop        Value[time.Duration]
	Warmup           Value[time.Duration]
	Checks           []*Check
	UThreshold       Value[int]
	LThreshold       Value[int]
	Tunnel           *Tunnel
	NotifyUp         *Command
	NotifyDown       *Command
	VirtualHost      Value[string]
	SMTPAlert        Value[bool]
	Backup           bool // of ours: see checker.ServerConfig
}

// String names a real server as the file does: IP PORT.
func (r *RealServer) String() string { return fmt.Sprintf("%s %d", r.Addr.V, r.Port.V) }

// ServerGroup is a virtual_server_group block.
type ServerGroup struct {
	Name    string
	Pos     Pos
	Entries []GroupEntry
}

// GroupEntry is a line of a virtual_server_group: an address, a range or a mark.
type GroupEntry struct {
	First, Last netip.Addr // equal for a single address
	Port        int        // 0: every port
	FWMark      int64      // 0 when it is an address
	Family      string     // inet or inet6 for a mark; may be empty
	Pos         Pos
}

// Tunnel is the options of lvs_method TUN.
type Tunnel struct {
	Type string // ipip, gue or gre
	Port int    // of gue
	Csum string // "", nocsum, csum or remcsum
	Pos  Pos
}

// SorryServer answers while the real servers are down.
type SorryServer struct {
	Addr    Value[netip.Addr]
	Port    Value[int]
	Inhibit bool
	LBKind  Value[string]
	Tunnel  *Tunnel
}

// TLSFiles is the SSL block: what SSL_GET shows to a server that asks who is there.
type TLSFiles struct {
	CA, Certificate, Key, Password Value[string]
}

// Read returns the files that a check must be able to read. The ca file is optional.
func (f *TLSFiles) Read() (files []Value[string]) {
	for _, v := range []Value[string]{f.Certificate, f.Key} {
		if v.V != "" {
			files = append(files, v)
		}
	}
	return files
}

// Check is a health-check block of a real server, defaults and inheritance already applied.
type Check struct {
	// TCP_CHECK, HTTP_GET, SSL_GET, SMTP_CHECK, DNS_CHECK, MISC_CHECK, PING_CHECK, UDP_CHECK,
	// FILE_CHECK, BFD_CHECK; of ours PATH_CHECK, AGENT_CHECK, REDIS_CHECK
	Kind             string
	Pos              Pos
	ConnectIP        Value[netip.Addr] // the real server's
	ConnectPort      Value[int]        // the real server's
	BindTo           Value[netip.Addr]
	ConnectTimeout   Value[time.Duration] // 5 s
	Retry            Value[int]           // 1; nb_get_retry is the obsolete name
	DelayBeforeRetry Value[time.Duration] // 1 s
	DelayLoop        Value[time.Duration] // the virtual server's
	Warmup           Value[time.Duration]
	Alpha            Value[bool]
	LogAllFailures   Value[bool] // checker_log_all_failures
	// What a kind has beyond that; nil for the others.
	HTTP *HTTPCheck // HTTP_GET and SSL_GET
	SMTP *SMTPCheck
	DNS  *DNSCheck
	Misc *MiscCheck
	UDP  *UDPCheck
	File *FileCheck
	BFD  Value[string]
	Path *PathCheck
	Bind *CheckBind // bind_port, bind_if, fwmark; nil when none is written
	// Of ours.
	Headers []Header      // http_header, of HTTP_GET and SSL_GET
	Proxy   Value[string] // proxy_protocol: v1 or v2; empty: none
	// of REDIS_CHECK
	Password Value[string]
	Primary  bool `json:",omitempty"` // its vrrp_script has "primary", so only a master passes
}

// CheckBind is how the packets of a check leave the host.
type CheckBind struct {
	Port   Value[int]
	Iface  Value[string]
	FWMark Value[int]
}

// HTTPCheck is what HTTP_GET and SSL_GET have beyond a TCP_CHECK.
type HTTPCheck struct {
	VirtualHost  Value[string]
	Protocol     Value[string] // 1.0, 1.1 or 1.0C
	SNI          Value[bool]
	SNIName      Value[string]
	FastRecovery Value[bool]
	TLSCompliant Value[bool]
	URLs         []*URL
	TLS          *TLSFiles // of the SSL block; nil without one
}

// Header is a line of a request. Its value may be a password.
type Header struct{ Name, Value string }

// URL is a page that must be served.
type URL struct {
	Pos         Pos
	Path        Value[string]
	Digest      Value[string]
	Codes       [][2]int // ranges of status codes; empty: 200 to 299
	VirtualHost Value[string]
	Regex       Value[string]
	NoMatch     bool
	Options     []string // regex_options
	MinOffset   Value[int]
	MaxOffset   Value[int]
	Stack       []string
}

// SMTPCheck is what SMTP_CHECK has beyond a TCP_CHECK.
type SMTPCheck struct {
	Helo  Value[string]
	Hosts []*SMTPHost
}

// SMTPHost is a host block of an SMTP_CHECK: one more target.
type SMTPHost struct {
	Pos      Pos
	IP       Value[netip.Addr]
	Port     Value[int]
	BindTo   Value[netip.Addr]
	BindPort Value[int]

	BindIface      Value[string]
	FWMark         Value[int]
	ConnectTimeout Value[time.Duration]
}

// DNSCheck is what DNS_CHECK has beyond a TCP_CHECK.
type DNSCheck struct {
	Type Value[string] // SOA
	Name Value[string] // the root
}

// MiscCheck is a MISC_CHECK: a command whose exit code counts.
type MiscCheck struct {
	Command Command
	Timeout Value[time.Duration] // the check's delay_loop
	Dynamic bool                 // the exit code sets the weight
}

// UDPCheck is what UDP_CHECK has beyond a TCP_CHECK.
type UDPCheck struct {
	Payload  Value[string] // hexadecimal
	Reply    Value[string] // hexadecimal with x for any digit; Set with "" wants any reply
	MinReply Value[int]
	MaxReply Value[int] // 255
}

// FileCheck is a FILE_CHECK.
type FileCheck struct {
	TrackFile Value[string]
	Weight    Value[int]
	Reverse   bool
}

// PathCheck is a PATH_CHECK, of ours: whether packets for the service's own address reach the real
// server and are answered.
type PathCheck struct{ Service netip.AddrPort }

// SameAs says whether two checks ask a real server for the same in the same way, so that one may go
// on where the other was.
func (k *Check) SameAs(o *Check) bool {
	return k.Kind == o.Kind && same(k.ConnectIP, o.ConnectIP) && same(k.ConnectPort, o.ConnectPort) &&
		same(k.BindTo, o.BindTo) &&
		same(k.ConnectTimeout, o.ConnectTimeout) && same(k.Retry, o.Retry) &&
		same(k.DelayBeforeRetry, o.DelayBeforeRetry) &&
		same(k.DelayLoop, o.DelayLoop) && same(k.Alpha, o.Alpha) && same(k.BFD, o.BFD) &&
		same(k.Proxy, o.Proxy) && same(k.Password, o.Password) && k.Primary == o.Primary &&
		slices.Equal(k.Headers, o.Headers) &&
		both(k.HTTP, o.HTTP, (*HTTPCheck).sameAs) && both(k.SMTP, o.SMTP, (*SMTPCheck).sameAs) &&
		both(k.Misc, o.Misc, (*MiscCheck).sameAs) &&
		both(k.DNS, o.DNS, func(a, b *DNSCheck) bool {
			return same(a.Type, b.Type) && same(a.Name, b.Name)
		}) &&
		both(k.Path, o.Path, func(a, b *PathCheck) bool { return *a == *b }) &&
		both(k.UDP, o.UDP, func(a, b *UDPCheck) bool {
			return same(a.Payload, b.Payload) && same(a.Reply, b.Reply) && a.Reply.Set == b.Reply.Set &&
				same(a.MinReply, b.MinReply) && same(a.MaxReply, b.MaxReply) && a.MaxReply.Set == b.MaxReply.Set
		}) &&
		both(k.File, o.File, func(a, b *FileCheck) bool {
			return same(a.TrackFile, b.TrackFile) && same(a.Weight, b.Weight) && a.Reverse == b.Reverse
		}) &&
		both(k.Bind, o.Bind, func(a, b *CheckBind) bool {
			return same(a.Port, b.Port) && same(a.Iface, b.Iface) && same(a.FWMark, b.FWMark)
		})
}

func same[T comparable](a, b Value[T]) bool { return a.V == b.V }

func both[T any](a, b *T, equal func(a, b *T) bool) bool {
	return a == b || a != nil && b != nil && equal(a, b)
}

func (h *HTTPCheck) sameAs(o *HTTPCheck) bool {
	return same(h.VirtualHost, o.VirtualHost) && same(h.Protocol, o.Protocol) && same(h.SNI, o.SNI) &&
		same(h.SNIName, o.SNIName) && h.SNIName.Set == o.SNIName.Set &&
		same(h.FastRecovery, o.FastRecovery) && same(h.TLSCompliant, o.TLSCompliant) &&
		both(h.TLS, o.TLS, func(a, b *TLSFiles) bool {
			return same(a.Certificate, b.Certificate) && same(a.Key, b.Key) && same(a.Password, b.Password) &&
				same(a.CA, b.CA)
		}) &&
		slices.EqualFunc(h.URLs, o.URLs, func(a, b *URL) bool {
			return same(a.Path, b.Path) && same(a.Digest, b.Digest) && slices.Equal(a.Codes, b.Codes) &&
				same(a.VirtualHost, b.VirtualHost) &&
				same(a.Regex, b.Regex) && a.NoMatch == b.NoMatch && slices.Equal(a.Options, b.Options) &&
				same(a.MinOffset, b.MinOffset) &&
				same(a.MaxOffset, b.MaxOffset) && slices.Equal(a.Stack, b.Stack)
		})
}

func (s *SMTPCheck) sameAs(o *SMTPCheck) bool {
	return same(s.Helo, o.Helo) && slices.EqualFunc(s.Hosts, o.Hosts, func(a, b *SMTPHost) bool {
		return same(a.IP, b.IP) && same(a.Port, b.Port) && same(a.BindTo, b.BindTo) &&
			same(a.BindPort, b.BindPort) && same(a.BindIface, b.BindIface) && same(a.FWMark, b.FWMark) &&
			same(a.ConnectTimeout, b.ConnectTimeout)
	})
}

func (m *MiscCheck) sameAs(o *MiscCheck) bool {
	return slices.Equal(m.Command.Argv, o.Command.Argv) && m.Command.User == o.Command.User &&
		m.Command.Group == o.Command.Group &&
		same(m.Timeout, o.Timeout) && m.Dynamic == o.Dynamic
}

// WithoutCA returns a copy of an SSL_GET whose SSL block has no ca line.
func (k *Check) WithoutCA() *Check {
	check, http, files := *k, *k.HTTP, *k.HTTP.TLS
	files.CA = Value[string]{}
	check.HTTP, http.TLS = &http, &files
	return &check
}

// mask hides its secrets.
func (k *Check) mask() {
	for i := range k.Headers {
		k.Headers[i].Value = Stars
	}
	if k.Password.Set {
		k.Password.V = Stars
	}
	if k.HTTP != nil {
		for _, u := range k.HTTP.URLs {
			u.Path.V = u.ShownPath()
		}
	}
}

// ShownPath returns the path with Stars in place of its query, which may have a token.
func (u *URL) ShownPath() string {
	if !strings.ContainsAny(u.Path.V, "?@") {
		return u.Path.V
	}
	return redact.Masker{}.Words([]string{"path", u.Path.V})[1]
}

// Conceal hides what the check tells a server and nobody else, in the words of a server that repeats
// it: Redis does so with a command that it does not know.
func (k *Check) Conceal(said string) string {
	hide := func(secret, shown string) {
		if secret == shown || secret == "" {
			return
		}
		quoted := strconv.Quote(secret)
		said = strings.NewReplacer(secret, shown, quoted[1:len(quoted)-1], shown).Replace(said)
	}
	hide(k.Password.V, Stars)
	for _, h := range k.Headers {
		hide(h.Value, Stars)
	}
	if k.HTTP != nil {
		for _, u := range k.HTTP.URLs {
			hide(u.Path.V, u.ShownPath())
		}
	}
	return said
}

// Question names what a check finds out, the same on every director whose check asks for the same;
// from which address it asks does not matter. What is not written has no place in it, so that a
// version with more keywords gives the same name.
func (k *Check) Question() string {
	o := *k
	o.BindTo, o.Bind, o.Warmup, o.LogAllFailures = Value[netip.Addr]{}, nil, Value[time.Duration]{},
		Value[bool]{}
	return asked(reflect.ValueOf(o))
}

// asked is a value without what only says where it stands in the file; empty if there is nothing
// else.
func asked(v reflect.Value) string {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return "*" + asked(v.Elem())
		}
	case reflect.Slice, reflect.Array:
		text := ""
		for i := range v.Len() {
			text += asked(v.Index(i)) + ","
		}
		return text
	case reflect.Struct:
		if v.IsZero() {
			return ""
		}
		if s, ok := v.Interface().(fmt.Stringer); ok { // an address
			return s.String()
		}
		text := ""
		for i := range v.NumField() {
			name, f := v.Type().Field(i).Name, v.Field(i)
			if name == "Pos" || name == "Set" && (v.Field(0).Kind() != reflect.String ||
				v.Field(0).Len() > 0) { // "" may have a meaning of its own
				continue
			}
			if says := asked(f); says != "" {
				text += name + "=" + says + ";"
			}
		}
		return text
	case reflect.String:
		if v.Len() > 0 {
			return strconv.Quote(v.String())
		}
	default:
		if !v.IsZero() {
			return fmt.Sprint(v.Interface())
		}
	}
	return ""
}

// Asks reports whether a check sends something to an address, which a program and a file do not.
func (k *Check) Asks() bool { return k.Misc == nil && k.File == nil && !k.BFD.Set }

// Told reports whether a check makes no attempts: its results come by themselves.
func (k *Check) Told() bool { return k.File != nil || k.BFD.Set }

// For returns the check as it applies to the real server at addr. That is k itself, unless k is shared;
// see Options.ShareChecks.
func (k *Check) For(addr netip.Addr) *Check {
	if k.ConnectIP.V.IsValid() {
		return k
	}
	own := *k
	own.ConnectIP.V = addr
	return &own
}

// Target is whom it asks.
func (k *Check) Target() netip.AddrPort {
	return netip.AddrPortFrom(k.ConnectIP.V, uint16(k.ConnectPort.V))
}
