package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"sync/atomic"
	"syscall"
	"time"

	"quorate/agent/alert"
	"quorate/agent/internal/mss"
	"quorate/config"
	"quorate/internal/base/ownaddr"
	"quorate/internal/base/userfile"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/notify"
)

const (
	patience  = 15 * time.Second
	maxAnswer = 64 << 10
)

// Open is a webhook with what its file has, if the policy lets that be read.
func Open(h config.Webhook, p *notify.Policy) (config.Webhook, error) {
	if h.File != "" {
		if err := p.Reads(h.File); err != nil {
			return h, err
		}
		text, err := userfile.Setting.Read(h.File)
		if err != nil {
			return h, err
		}
		if h, err = h.WithFile(string(text)); err != nil {
			return h, err
		}
	}
	u, err := url.Parse(h.URL)
	if err != nil {
		return h, errors.New("invalid URL") // and not shown
	}
	named, err := p.Connects(u.Hostname(), portOf(u))
	if a, aerr := netip.ParseAddr(u.Hostname()); aerr == nil && err == nil && !named {
		err = p.Reaches(a)
	}
	return h, err
}

func portOf(u *url.URL) string {
	switch {
	case u.Port() != "":
		return u.Port()
	case u.Scheme == "https":
		return "443"
	}
	return "80"
}

// Send tells a receiver, and returns what it has answered, in a few words. Errors do not have the
// URL. It makes one attempt and does not pace requests: see Limits.
func Send(ctx context.Context, h config.Webhook, m alert.Message,
	p *notify.Policy) (answer string, err error) {
	defer func() { err = scriptpolicy.WithRemedy(err) }()
	if h, err = Open(h, p); err != nil {
		return "", err
	}
	m.Time = time.Now() // for signatures
	answer = "nothing to send: VIP moves do not open PagerDuty incidents"
	for _, r := range requests(h, m) {
		if answer, err = post(ctx, h.Kind, r, p); err != nil {
			return "", err
		}
	}
	return answer, nil
}

func post(ctx context.Context, kind string, r request, p *notify.Policy) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	body, err := json.Marshal(r.body)
	if err != nil {
		return "", err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url, bytes.NewReader(body))
	if err != nil {
		return "", errors.New("invalid URL")
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "quorate")
	c, err := client(req, p)
	if err != nil {
		return "", err
	}
	var answers atomic.Bool
	res, err := c.Do(req.WithContext(httptrace.WithClientTrace(ctx,
		&httptrace.ClientTrace{GotFirstResponseByte: func() { answers.Store(true) }})))
	if err != nil {
		var u *url.Error
		switch {
		case ctx.Err() != nil:
			err = fmt.Errorf("no complete response within %v", patience)
		case answers.Load(): // net/http quotes what is no HTTP, and that may be of any server
			err = errors.New("the response is not HTTP")
		case errors.As(err, &u): // which has the URL
			err = u.Err
		}
		return "", err
	}
	defer func() { _ = res.Body.Close() }()
	text, _ := io.ReadAll(io.LimitReader(res.Body, maxAnswer))
	return outcome(kind, res.StatusCode, res.Header, text)
}

// client goes nowhere but to the host of the request, whose address must be allowed, or to the
// proxy that root has set for clusterd (HTTPS_PROXY).
func client(req *http.Request, p *notify.Policy) (*http.Client, error) {
	named, err := p.Connects(req.URL.Hostname(), portOf(req.URL))
	if err != nil {
		return nil, err
	}
	proxy, err := http.ProxyFromEnvironment(req)
	if err != nil {
		return nil, err
	}
	dialer := &net.Dialer{Timeout: patience, Control: func(network, address string, c syscall.RawConn) error {
		if err := errors.Join(mss.Limit(c), ownaddr.AvoidVIPs(network, address, c)); err != nil || named || proxy != nil {
			return err
		}
		a, err := netip.ParseAddrPort(address)
		if err != nil {
			return err
		}
		return p.Reaches(a.Addr())
	}}
	return &http.Client{
		Transport: &http.Transport{Proxy: http.ProxyURL(proxy), DialContext: dialer.DialContext,
			DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}
