package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"quorate/internal/rules/problem"
	"quorate/node"
)

// Audit is who has changed what since an instant, on all directors: Instance is who asked, Trigger
// from where, To for what, and Detail what came of it.
func (c *Client) Audit(ctx context.Context, since time.Time) (*Events, error) {
	return get[*Events](ctx, c, "/api/v1/audit?since="+url.QueryEscape(since.Format(time.RFC3339Nano)))
}

// Events is what all directors remember, oldest first, by the clock of the one that was asked.
type Events struct {
	Entries []node.Entry `json:"entries"`
	// Silent are the directors that did not answer, with the reason: what only they know is
	// missing.
	Silent map[string]string `json:"silent,omitempty"`
	// SilentWitnesses are those in Silent that only vote. Their journals have no move of a VIP.
	SilentWitnesses []string `json:"silent_witnesses,omitempty"`
	// Failures classifies the reasons in Silent. Earlier releases send none.
	Failures map[string]problem.Failure `json:"failures,omitempty"`
	// Addresses name the members by their address: adverts carry no names.
	Addresses map[string]string `json:"addresses,omitempty"`
}

// TimeHeader carries the wall clock of the member that answers, so that its journal can be laid
// beside another's.
const TimeHeader = "Quorate-Time"

// Entries is one member's journal and what its clock shows.
func (c *Client) Entries(ctx context.Context,
	since time.Time) (es []node.Entry, showed time.Time, err error) {
	return c.entries(ctx, "entries", since)
}

// OwnAudit is who has changed what by way of one member, and what its clock shows.
func (c *Client) OwnAudit(ctx context.Context,
	since time.Time) (es []node.Entry, showed time.Time, err error) {
	return c.entries(ctx, "node/audit", since)
}

func (c *Client) entries(ctx context.Context, which string,
	since time.Time) (es []node.Entry, showed time.Time, err error) {
	res, err := c.do(ctx, http.MethodGet, "/api/v1/"+which+"?since="+
		url.QueryEscape(since.Format(time.RFC3339Nano)), nil)
	if err != nil {
		return nil, showed, err
	}
	defer res.Body.Close()
	if showed, err = time.Parse(time.RFC3339Nano, res.Header.Get(TimeHeader)); err != nil {
		showed = time.Now() // an older version: its clock is taken to be right
	}
	if err := json.NewDecoder(io.LimitReader(res.Body, MaxBody)).Decode(&es); err != nil {
		return nil, showed, c.explain(err)
	}
	attribute(es, c.member)
	return es, showed, nil
}

// Events is what all directors remember since an instant.
func (c *Client) Events(ctx context.Context, since time.Time) (*Events, error) {
	return get[*Events](ctx, c, "/api/v1/events?since="+url.QueryEscape(since.Format(time.RFC3339Nano)))
}

// NewEntries are those of one director behind the last one that was known.
type NewEntries struct {
	Entries []node.Entry `json:"entries"`
	Last    string       `json:"last"` // to ask with the next time
	Time    time.Time    `json:"time"` // of the director's clock
}

// EntriesAfter waits for the member's next entries, for a while. If it was started again meanwhile
// they are those since an instant.
func (c *Client) EntriesAfter(ctx context.Context, last string, since time.Time) (n NewEntries, err error) {
	n, err = get[NewEntries](ctx, c, "/api/v1/entries?after="+url.QueryEscape(last)+"&since="+
		url.QueryEscape(since.Format(time.RFC3339Nano)))
	attribute(n.Entries, c.member)
	return n, err
}

// News is one thing that a client learns who watches: an event, or that a director is silent and so
// what happens there is not known. Without both the director answers again.
type News struct {
	Node   string      `json:"node"`
	Entry  *node.Entry `json:"entry,omitempty"`
	Silent string      `json:"silent,omitempty"`
}

// Watch hands every event of the cluster since an instant to each, and goes on until ctx ends or
// each returns an error.
func (c *Client) Watch(ctx context.Context, since time.Time, each func(News) error) error {
	res, err := c.do(ctx, http.MethodGet, "/api/v1/events?watch=true&since="+
		url.QueryEscape(since.Format(time.RFC3339Nano)), nil)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	sc := bufio.NewScanner(res.Body)
	sc.Buffer(make([]byte, 64<<10), MaxBody)
	for sc.Scan() {
		data, ok := bytes.CutPrefix(sc.Bytes(), []byte("data: "))
		if !ok {
			continue
		}
		var n News
		if err := json.Unmarshal(data, &n); err != nil {
			return err
		}
		if err := each(n); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return c.explain(ctx.Err())
	}
	return Errorf(CodeUnreachable, "lost the connection to %s", c.what).WithHint("to keep following: clusterctl events -w")
}

// Unseen are the directors whose journals are missing.
func (ev *Events) Unseen() (list []string) {
	for _, name := range slices.Sorted(maps.Keys(ev.Silent)) {
		list = append(list, NoAnswer(name, ev.Silent[name])+"; its events are missing")
	}
	return list
}

// NoAnswer says that a director does not answer, and why. A reason that begins with the director's name
// already says both.
func NoAnswer(name, reason string) string {
	if strings.HasPrefix(reason, name+" ") {
		return reason
	}
	return name + " does not answer: " + reason
}
