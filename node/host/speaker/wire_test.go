package speaker

import (
	"bufio"
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/iotest"
	"unicode"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"quorate/node/announce"
)

// No input gets an UPDATE through to GoBGP, or an unprintable or long text into the status.
func FuzzWire(f *testing.F) {
	for _, data := range badRouters {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		w := newWire(nil, false)
		w.in.Reset(iotest.HalfReader(bytes.NewReader(data)))
		for in := bufio.NewReader(w); ; {
			header, err := in.Peek(bgp.BGP_HEADER_LENGTH)
			if err != nil || header[18] == bgp.BGP_MSG_ROUTE_REFRESH { // which pauses
				break
			}
			if header[18] == bgp.BGP_MSG_UPDATE {
				t.Fatal("an UPDATE got through")
			}
			_, err = in.Discard(int(header[16])<<8 | int(header[17]))
			check(t, err)
		}
		text, todo := settings{}.explain(context.Cause(w.alive))
		if len(text) > maxText || strings.ContainsFunc(text, unicode.IsControl) || text != "" && todo == "" {
			t.Errorf("error %q, remedy %q", text, todo)
		}
	})
}

func FuzzCommunities(f *testing.F) {
	for _, word := range []string{"65010:7", "65536:1", "1:2:3", "no-export", ":"} {
		f.Add(word)
	}
	f.Fuzz(func(t *testing.T, word string) {
		c, err := parseCommunities([]string{word, word})
		if (err == nil) != (len(c.standard)+len(c.large) == 1) {
			t.Errorf("%v, %v", c, err)
		}
		serialize(bgp.NewBGPUpdateMessage(nil, route{announce.Route{VIP: vip4}, director4, 0}.path(c, settings{}).Attrs,
			nil))
	})
}

func TestDefaultRouterID(t *testing.T) {
	if id := defaultRouterID("d1", director4); id != director4 {
		t.Errorf("over IPv4: %v", id)
	}
	id := defaultRouterID("d1", director6)
	if !id.Is4() || !id.IsGlobalUnicast() || id != defaultRouterID("d1", director6) ||
		id == defaultRouterID("d2", director6) || id == defaultRouterID("d1", director6.Next()) {
		t.Errorf("over IPv6: %v is not valid, stable and distinct", id)
	}
}
