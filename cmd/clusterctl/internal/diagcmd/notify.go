package diagcmd

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

// notifyTimeout is longer than a mail server or a webhook may take.
const notifyTimeout = 45 * time.Second

func Notify(c *cli.Session) *cobra.Command {
	cmd := &cobra.Command{Use: "notify", Short: "test mail and webhook notifications"}
	cmd.AddCommand(&cobra.Command{Use: "test",
		Short: "send a test message to every recipient",
		Args:  console.NoArgs,
		Long: `Make a director send a test message to every mail address and webhook in its
configuration, and print the servers' responses.

The cluster leader sends real notifications, and any director can become the
leader. Run this test on each director.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.Client(cmd.Context(), notifyTimeout)
			defer done()
			t, err := cl.TestNotify(ctx)
			if err != nil {
				return err
			}
			failed := 0
			for _, d := range t.Deliveries {
				if d.Error != "" {
					failed++
				}
			}
			err = c.Print(t, func(w io.Writer) {
				for _, d := range t.Deliveries {
					if d.Error != "" {
						console.Say(w, "failed  %s: %s\n", d.To, d.Error)
					} else {
						console.Say(w, "sent    %s: %s\n", d.To, d.Answer)
					}
				}
				if len(t.Deliveries) == 0 {
					console.Say(w,
						"no recipients: the configuration needs a webhook, or both notification_email and "+
							"smtp_server\n")
				}
			})
			if err == nil && failed > 0 {
				err = api.Errorf(api.CodeInvalid, "%d of %d test messages from %s failed", failed, len(t.Deliveries),
					t.From)
			}
			return err
		}})
	return cmd
}
