package membercmd

import (
	"io"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
)

// showUnchanged reports that init or join had nothing to do.
func showUnchanged(c *cli.Session, id *identity.Identity) error {
	return c.Print(struct {
		Result   string           `json:"result"`
		Cluster  api.ClusterInfo  `json:"cluster"`
		Name     string           `json:"name"`
		Address  string           `json:"address"`
		StateDir string           `json:"state_dir"`
		Members  []cluster.Member `json:"members"`
	}{"unchanged", id.Cluster, id.Name, id.Address, id.Dir, id.Roster.Members}, func(w io.Writer) {
		console.Say(w, "unchanged  this host is already %s at %s in cluster %s\n", id.Name, id.Address,
			id.Cluster.Name)
		console.Say(w, "to get a join token for another director: clusterctl member add\n")
	})
}
