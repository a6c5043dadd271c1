package statuscmd

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/top"
	"quorate/internal/program/console"
	"quorate/web"
)

func Dashboard(c *cli.Session) *cobra.Command {
	var listen string
	var link bool
	var req api.LinkRequest
	cmd := &cobra.Command{
		Use: "dashboard", Short: "open the web dashboard",
		Args: console.NoArgs,
		Long: `Serve the web dashboard on this machine only, and print its URL. Actions in the
dashboard run as the user who started this command. With --context, the
dashboard switches to another director when the current one fails.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if link {
				return dashboardLink(cmd.Context(), c, req)
			}
			return serveDashboard(cmd.Context(), c, listen)
		},
	}
	cmd.Flags().BoolVar(&link, "link", false,
		"print a login link that opens the dashboard from another machine")
	cmd.Flags().StringVar((*string)(&req.Role), "role", "",
		"with --link: log in with this `role`: viewer, operator or admin (default: your own role)")
	console.DurationVar(cmd.Flags(), &req.Lasts, "for", 12*time.Hour, "with --link: how long the login is valid")
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:8380", "`ADDRESS:PORT` to serve the dashboard on")
	return cmd
}

// serveDashboard serves the dashboard until it is interrupted.
func serveDashboard(ctx context.Context, c *cli.Session, listen string) error {
	ctx, cl, done := c.ClientFor(ctx, cli.Forever)
	defer done()
	me, err := cl.Me(ctx)
	if err != nil {
		return err
	}
	l, err := listenLoopback(ctx, listen)
	if err != nil {
		return err
	}
	auth := localAuth{rand.Text(), rand.Text()}
	page := web.New(web.Config{Client: cl, Enter: auth.login,
		Who: func(_ *http.Request, pass string) (web.Visitor, bool) {
			return web.Visitor{Name: me.Name, Role: me.Role, Client: cl}, auth.accepts(pass)
		}})
	defer page.Close()
	srv := &http.Server{Handler: page, ReadHeaderTimeout: 10 * time.Second}
	context.AfterFunc(ctx, func() { _ = srv.Close() })
	console.Say(c.Out, "open    http://%s/login#%s\nas      %s, %s\npress Ctrl-C to stop\n", l.Addr(), auth.token,
		me.Name, me.Role.WithArticle())
	if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// listenLoopback refuses addresses that other machines can reach, because the traffic is not encrypted.
func listenLoopback(ctx context.Context, address string) (net.Listener, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, api.Errorf(api.CodeUsage, "cannot serve the dashboard: %v", err).
			WithHint("use another port: clusterctl dashboard --listen 127.0.0.1:0")
	}
	if !l.Addr().(*net.TCPAddr).IP.IsLoopback() {
		_ = l.Close()
		return nil, api.Errorf(api.CodeUsage, "cannot listen on %s: this dashboard has no TLS, so "+
			"--listen must be a loopback address", l.Addr()).
			WithHint("for a browser on another machine: clusterctl dashboard --link")
	}
	return l, nil
}

// localAuth admits only those who have seen the printed URL. Other users of this machine can also reach
// the port.
type localAuth struct{ token, pass string }

func (d localAuth) login(_ *http.Request, token string) (pass string, ends time.Time, err error) {
	if subtle.ConstantTimeCompare([]byte(token), []byte(d.token)) == 0 {
		return "", ends, errors.New("wrong token: use the latest one printed by clusterctl dashboard")
	}
	return d.pass, ends, nil
}

func (d localAuth) accepts(pass string) bool {
	return subtle.ConstantTimeCompare([]byte(pass), []byte(d.pass)) == 1
}

// dashboardLink asks a director for a login link.
func dashboardLink(ctx context.Context, c *cli.Session, req api.LinkRequest) error {
	ctx, cl, done := c.Client(ctx, cli.DefaultTimeout)
	defer done()
	l, err := cl.Link(ctx, req)
	if err != nil {
		return err
	}
	return c.Print(l, func(w io.Writer) {
		for k, u := range l.URLs {
			console.Say(w, "%-7s %s#%s\n", map[bool]string{true: "open", false: "or"}[k == 0], u, l.Token)
		}
		console.Say(w, "note    the link must be opened before %s; anyone who opens it is logged in as %s "+
			"until %s\n", api.Day(l.Opened), l.Role.WithArticle(), api.Day(l.Ends))
	})
}

func Top(c *cli.Session) *cobra.Command {
	return &cobra.Command{
		Use: "top", Short: "show a live dashboard in the terminal", Args: console.NoArgs,
		Long: `Show the live state of the cluster: problems, the owner of each VIP now and
during the last hour, services, directors and events.

Select a row with the arrow keys. Tab jumps to the next section, v to the VIPs,
s to the services and n to the directors. Press Enter to see why something moved
or failed, d to drain a director, or f to fail over a VIP to the next director.

Without a terminal, top behaves like "status --watch".`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !c.TTY || c.Output != "table" {
				return watchStatus(cmd.Context(), c)
			}
			ctx, cl, done := c.ClientFor(cmd.Context(), cli.Forever)
			defer done()
			me, err := cl.Me(ctx)
			if err != nil {
				return err
			}
			return top.Run(ctx, cl, me.Role, c.UseColor())
		},
	}
}
