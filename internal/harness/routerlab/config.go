package routerlab

import (
	"net/netip"
	"text/template"
	"time"
)

// Options describes a router.
type Options struct {
	Kind Kind
	// Dir receives the configuration, the sockets and the log. Its path must be short enough for a Unix
	// socket, and lead to the same directory inside the namespace.
	Dir string
	// Config is a complete frr.conf or bird.conf. If it is set, the fields below are ignored.
	Config string

	AS        uint32
	RouterID  netip.Addr // default: 192.0.2.254
	Neighbors []Neighbor
	// GracefulRestart keeps the routes of a neighbor that restarts.
	GracefulRestart bool
	BFDInterval     time.Duration // default: 100 ms
	BFDMultiplier   int           // default: 3
	// Extra is appended to the configuration, at the top level.
	Extra string
}

// Neighbor is a director. BIRD's protocols for the neighbors are named n0, n1 and so on.
type Neighbor struct {
	Addr     netip.Addr
	AS       uint32
	Password string
	BFD      bool
	Multihop bool
	// TTLSecurity accepts only a directly connected neighbor (RFC 5082).
	TTLSecurity bool
	// OwnFamily limits the session to the routes of Addr's address family.
	OwnFamily bool
}

var templates = map[Kind]*template.Template{
	FRR:  template.Must(template.New("frr").Parse(frrConfig)),
	BIRD: template.Must(template.New("bird").Parse(birdConfig)),
}

const frrConfig = `bfd
 profile lab
  detect-multiplier {{.BFDMultiplier}}
  receive-interval {{.BFDInterval.Milliseconds}}
  transmit-interval {{.BFDInterval.Milliseconds}}
 exit
exit
router bgp {{.AS}}
 bgp router-id {{.RouterID}}
 bgp log-neighbor-changes
 no bgp ebgp-requires-policy
 {{if not .GracefulRestart}}bgp graceful-restart-disable{{end}}
{{range .Neighbors}}
 neighbor {{.Addr}} remote-as {{.AS}}
 neighbor {{.Addr}} passive
 {{if .Password}}neighbor {{.Addr}} password {{.Password}}{{end}}
 {{if .Multihop}}neighbor {{.Addr}} ebgp-multihop{{end}}
 {{if .TTLSecurity}}neighbor {{.Addr}} ttl-security hops 1{{end}}
 {{if .BFD}}neighbor {{.Addr}} bfd profile lab{{end}}
 address-family ipv4 unicast
  {{if and .OwnFamily .Addr.Is6}}no {{end}}neighbor {{.Addr}} activate
 exit-address-family
 address-family ipv6 unicast
  {{if and .OwnFamily .Addr.Is4}}no {{end}}neighbor {{.Addr}} activate
 exit-address-family
{{end}}
exit
{{.Extra}}
`

const birdConfig = `log stderr all;
router id {{.RouterID}};
protocol device {}
protocol kernel { learn; merge paths on; ipv4 { export where source = RTS_BGP; }; }
protocol kernel { learn; merge paths on; ipv6 { export where source = RTS_BGP; }; }
protocol bfd {
  interface "*" { interval {{.BFDInterval.Milliseconds}} ms; multiplier {{.BFDMultiplier}}; };
  multihop { interval {{.BFDInterval.Milliseconds}} ms; multiplier {{.BFDMultiplier}}; };
}
{{range $i, $n := .Neighbors}}
protocol bgp n{{$i}} {
  local as {{$.AS}};
  neighbor {{.Addr}} as {{.AS}};
  passive;
  debug { states, events };
  error wait time 1, 1;
  graceful restart {{if $.GracefulRestart}}aware{{else}}off{{end}};
  {{if .Multihop}}multihop{{else}}direct{{end}};
  {{if .Password}}password "{{.Password}}";{{end}}
  {{if .TTLSecurity}}ttl security on;{{end}}
  {{if .BFD}}bfd on;{{end}}
  {{if or .Addr.Is4 (not .OwnFamily)}}ipv4 { import all; export none; };{{end}}
  {{if or .Addr.Is6 (not .OwnFamily)}}ipv6 { import all; export none; };{{end}}
}
{{end}}
{{.Extra}}
`
