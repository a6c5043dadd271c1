package accesscmd

import (
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/api/remote"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/deploy/grafana"
	"quorate/deploy/prometheus"
	"quorate/internal/base/durable"
	"quorate/internal/program/console"
)

func Prometheus(c *cli.Session) *cobra.Command {
	var user, dir string
	var dashboard bool
	cmd := &cobra.Command{Use: "prometheus", Short: "set up Prometheus to scrape all directors",
		Args: console.NoArgs,
		Long: `Create a read-only user and print a setup script for the Prometheus host. The
script contains the directors' addresses and keys, the user's key, alert rules,
and the lines for prometheus.yml. Pipe or paste it into a root shell on that
host.

The Prometheus host then polls the directors every minute for added, removed and
rekeyed members. Running this command again replaces the user's key, and the
previous key stops working.`,
		Example: `  clusterctl prometheus | ssh root@monitor.example.net sh
  clusterctl prometheus --dir ./quorate    # only write the files
  clusterctl prometheus --dashboard > quorate.json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dashboard {
				_, err := io.WriteString(c.Out, grafana.Dashboard)
				return err
			}
			ctx, cl, done := c.Client(cmd.Context(), cli.DefaultTimeout)
			defer done()
			us, err := cl.Users(ctx)
			if err != nil {
				return err
			}
			if i := slices.IndexFunc(us, func(u api.User) bool { return u.Name == user }); i >= 0 {
				if us[i].Role != api.Viewer {
					return console.Usagef("prometheus: user %s already exists and is %s; to create "+
						"a viewer for Prometheus, choose another name with --user", user,
						us[i].Role.WithArticle())
				}
				if _, err := cl.RemoveUser(ctx, user); err != nil {
					return err
				}
			}
			req := api.UserRequest{Name: user, Role: api.Viewer, By: cli.Author()}
			var pem []byte
			if req.Key, pem, err = remote.NewUserKey(); err != nil {
				return err
			}
			u, err := cl.AddUser(ctx, req)
			if err != nil {
				return err
			}
			s, err := prometheus.New(remote.NewContext(u, pem))
			if err != nil {
				return err
			}
			if dir == "" {
				return c.Print(s, func(w io.Writer) { _, _ = io.WriteString(w, s.Script()) })
			}
			if err := os.MkdirAll(dir, 0o750); err != nil {
				return err
			}
			for _, f := range s.Files {
				if err := durable.ReplaceFile(filepath.Join(dir, f.Name), []byte(f.Text)); err != nil {
					return err
				}
			}
			return c.Print(s, func(w io.Writer) {
				console.Say(w, "wrote the files to %[1]s. On the Prometheus host:\n"+
					"  1. next to prometheus.yml, create the directory %[2]s and copy the files into it\n"+
					"  2. add the lines of %[2]s/%[3]s to scrape_configs\n"+
					"  3. run %[2]s/refresh every minute from the Prometheus user's crontab\n",
					dir, s.Name, prometheus.ScrapeConfig)
			})
		}}
	cmd.Flags().StringVar(&user, "user", "prometheus", "`name` of the user to create")
	cmd.Flags().StringVar(&dir, "dir", "", "write the files to `DIR` instead of printing a script")
	cmd.Flags().BoolVar(&dashboard, "dashboard", false, "only print the Grafana dashboard; create no user")
	return cmd
}
