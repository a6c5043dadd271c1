package inbound

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/node"
	"quorate/vrrp"
)

// Why says why somebody got nothing at the member's port.
type Why int

const (
	_              Why = iota
	FormerMember       // holds the key of a removed member
	ReplacedKey        // holds a key that a member had before
	Impostor           // holds a member's key, and claims to be another member
	UnknownKey         // calls as a member, with a key that none has
	StrangeRequest     // asks the API, with a key that no member has
	NoKey              // makes connections, and holds no member's key
	WrongToken         // wants to join
	NotServed          // wants to join, and this member cannot admit anybody
)

// kinds say what is told of them. A new member is unknown for a moment, and monitoring
// connects to ports: few of those are no news.
var kinds = map[Why]struct {
	kind  node.EventKind // of the condition
	log   int            // so many are worth a line in the log
	alarm int            // so many within a minute are a condition; 0: never
	text  string         // %s is the member
	todo  string
}{
	FormerMember: {node.EventPortRemoved, 1, 20,
		"%s was removed from the cluster but keeps connecting; this director rejects the requests",
		"stop clusterd on the removed host, or add the host again with clusterctl join. If the source " +
			"address does not belong to that host, its key was stolen: block the address"},
	ReplacedKey: {node.EventPortRekeyed, 1, 1,
		"refused requests that use the revoked key of %s",
		"if the source is that director, it was restored from a copy older than its rekey, and must join " +
			"again. Otherwise block the address, and find out who copied the key from the state directory"},
	Impostor: {node.EventPortImpostor, 1, 1, "a host authenticates with the key of %s but identifies " +
		"itself as another member",
		"that host may be compromised. Run clusterctl member remove for the member that owns the key, and " +
			"let it rejoin only after you have checked that it is secure"},
	UnknownKey: {node.EventPortUnknown, 20, 20, "a host claims to be a member, but its key is unknown",
		"if that host is a director, add it again with clusterctl join; otherwise block the address"},
	StrangeRequest: {node.EventPortStranger, 1, 20,
		"refused API requests from a host whose key is unknown",
		"check clusterctl member list. If the host is listed, it has just joined and no action is needed. " +
			"Otherwise, block the source address"},
	NoKey: {node.EventPortFlood, 120, 120, "clients without a member key are flooding the cluster port",
		"block the address, or open the cluster port to members only"},
	WrongToken: {node.EventPortToken, 1, 20, "refused join requests with a wrong token",
		"clusterctl token list shows the valid tokens"},
	NotServed: {node.EventPortJoin, 1, 0, "refused a join request because this director cannot add " +
		"members at the moment",
		"clusterctl status"},
}

const (
	callersEvery = time.Minute // between two lines about the same
	callersCalm  = 90 * time.Second
	maxEpisodes  = 64 // by reason and member
	maxSources   = 64 // of an episode
)

// Callers tell the operator who got nothing at the member's port, in a few lines however many there
// are.
type Callers struct {
	mu       sync.Mutex
	episodes map[episodeKey]*episode
}

type episodeKey struct {
	why    Why
	member string // whose key, if that is known
}

// episode is a row of the same without a long pause.
type episode struct {
	since, last time.Time
	minute      time.Time // when the minute of recent began
	recent      int
	alarmed     time.Time // when recent reached the alarm
	said        time.Time // zero: not told yet
	unsaid      int
	detail      string             // of the last one
	from        map[netip.Addr]int // where they came from; of too many the rarest are forgotten
	more        bool               // some were
}

// Note counts one. The first that is worth it is logged at once, later ones by tell.
func (c *Callers) Note(why Why, member, detail string, from netip.Addr, now time.Time,
	log *slog.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := episodeKey{why, member}
	e := c.episodes[k]
	if e == nil {
		if len(c.episodes) >= maxEpisodes {
			return
		}
		if c.episodes == nil {
			c.episodes = map[episodeKey]*episode{}
		}
		e = &episode{since: now, minute: now, from: map[netip.Addr]int{}}
		c.episodes[k] = e
	}
	kind := kinds[why]
	if now.Sub(e.minute) >= time.Minute {
		if e.recent < kind.log { // what is left is no news
			if !e.said.IsZero() && e.unsaid > 0 {
				e.say(k, now, log)
			}
			*e = episode{since: now, from: map[netip.Addr]int{}}
		}
		e.minute, e.recent = now, 0
	}
	e.last, e.detail = now, detail
	e.recent++
	e.unsaid++
	if _, ok := e.from[from]; !ok && len(e.from) >= maxSources {
		delete(e.from, e.sources()[len(e.from)-1])
		e.more = true
	}
	e.from[from]++
	if kind.alarm > 0 && e.recent >= kind.alarm {
		e.alarmed = now
	}
	if e.said.IsZero() && e.recent >= kind.log {
		e.say(k, now, log)
	}
}

// Tell logs what has come since the last lines, and forgets what is over.
func (c *Callers) Tell(now time.Time, log *slog.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.sorted() {
		e := c.episodes[k]
		if !e.said.IsZero() && e.unsaid > 0 && now.Sub(e.said) >= callersEvery {
			e.say(k, now, log)
		}
		if now.Sub(e.last) >= callersCalm {
			delete(c.episodes, k)
		}
	}
}

func (e *episode) say(k episodeKey, now time.Time, log *slog.Logger) {
	kind := kinds[k.why]
	args := []any{"from", e.who(), "count", e.unsaid, "since", e.since.UTC().Format(time.RFC3339)}
	if e.detail != "" {
		args = append(args, "error", e.detail)
	}
	log.Warn(k.text(), append(args, "next", kind.todo)...)
	e.said, e.unsaid = now, 0
}

func (k episodeKey) text() string { return strings.Replace(kinds[k.why].text, "%s", k.member, 1) }

// sources are the addresses, the busiest first.
func (e *episode) sources() []netip.Addr {
	return slices.SortedFunc(maps.Keys(e.from), func(a, b netip.Addr) int {
		return cmp.Or(cmp.Compare(e.from[b], e.from[a]), a.Compare(b))
	})
}

// who names the busiest address, and how many there are besides.
func (e *episode) who() string {
	all := e.sources()
	switch {
	case e.more:
		return fmt.Sprintf("%s and many others", all[0])
	case len(all) > 1:
		return fmt.Sprintf("%s and others", all[0])
	}
	return all[0].String()
}

func (c *Callers) sorted() []episodeKey {
	return slices.SortedFunc(maps.Keys(c.episodes), func(a, b episodeKey) int {
		return cmp.Or(cmp.Compare(a.why, b.why), cmp.Compare(a.member, b.member))
	})
}

// Conditions are those that go on at this moment. Their texts stay the same meanwhile: who is
// alerted by a new one would be each time.
func (c *Callers) Conditions(now time.Time) (out []node.Condition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.sorted() {
		e := c.episodes[k]
		if e.alarmed.IsZero() || now.Sub(e.alarmed) >= callersCalm {
			continue
		}
		out = append(out, node.Condition{Kind: kinds[k.why].kind, Case: vrrp.Case(k.member), Todo: kinds[k.why].todo,
			Since: e.since, Last: e.last,
			Text: fmt.Sprintf("%s (from %s, since %s)", k.text(), e.who(),
				e.since.UTC().Format("15:04:05 UTC"))})
	}
	return out
}
