package main

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"quorate/internal/console"
)

func (c *cli) auditCmd() *cobra.Command {
	var since console.Since
	cmd := &cobra.Command{Use: "audit", Short: "list who changed what, from where, and with what result",
		Args: console.NoArgs,
		Long: `List the change requests that the directors received, including those they
rejected. Each director keeps the last 1000.

WHO is the authenticated caller, identified by the key of the connection or by
the user at the control socket.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cl, done := c.client(cmd.Context(), defaultTimeout)
			defer done()
			all, err := cl.Audit(ctx, since.Time(time.Now()))
			if err != nil {
				return err
			}
			c.sayMissing(all)
			type line struct {
				Time   time.Time `json:"time"`
				Node   string    `json:"node"`
				Who    string    `json:"who"`
				From   string    `json:"from"`
				What   string    `json:"what"`
				Result string    `json:"result"`
				Failed bool      `json:"failed,omitempty"`
			}
			lines := []line{}
			for _, e := range all.Entries {
				lines = append(lines, line{e.Time, e.Node, e.Instance, e.Trigger, e.To, e.Detail, e.Warn})
			}
			return c.Print(lines, func(w io.Writer) {
				tw := console.Table(w)
				console.Say(tw, "TIME(UTC)\tNODE\tWHO\tFROM\tWHAT\tRESULT\n")
				for _, l := range lines {
					console.Say(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", l.Time.UTC().Format("2006-01-02 15:04:05"),
						l.Node,
						console.Clean(l.Who), console.Clean(l.From), console.Clean(l.What),
						console.Clean(l.Result))
				}
				_ = tw.Flush()
			})
		}}
	console.SinceVar(cmd.Flags(), &since, "since", 30*24*time.Hour,
		"show requests since this long ago, or since a UTC time")
	return cmd
}
