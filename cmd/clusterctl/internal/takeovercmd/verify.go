package takeovercmd

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/config"
	"quorate/node/host/beside"
	"quorate/node/host/proc"
)

// Verify checks that a keepalived answers, and runs the instances as its file has them. It returns the other
// routers that the keepalived knows of: its unicast peers, and the owners that it hears.
func Verify(ctx context.Context, k proc.Keepalived) (routers []netip.Addr, err error) {
	whole := beside.Config(k, config.Options{ShareChecks: true})
	_, standsIn := noteOf(k.PID)
	if err = refuseDropped(k, whole); err == nil && !standsIn {
		err = refuseDependentChecks(k, whole, nil, "After an edit of "+k.File+", reload keepalived. Then try again")
	}
	if err != nil {
		return nil, err
	}
	file := withKeys(beside.Config(k, config.Options{Outline: true}), k.Root())
	if len(file.Instances) == 0 && !k.RunsVRRP() {
		return nil, nil // without VRRP there is no dump
	}
	if err := refuseCredentials(k, file); err != nil {
		return nil, err
	}
	h := &handover{keepalived: k}
	if h.parent, err = os.FindProcess(k.PID); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, agreementLimit(0, file))
	defer cancel()
	c := comparison{own: routersOf(file), ownName: "the file", global: &file.Global, skipWire: standsIn}
	var pairs []pair
	if c.theirs, err = h.running(ctx); err == nil {
		pairs, err = c.run(ctx)
	}
	if m := (*mismatch)(nil); errors.As(err, &m) {
		return nil, api.Errorf(api.CodeConflict, "nothing was changed: keepalived (pid %d) does not run what %s "+
			"has. %v", k.PID, k.File, m).WithHint("%s", editedFileHint(k))
	} else if err != nil {
		return nil, api.Errorf(api.CodeConflict, "nothing was changed: %v", err)
	}
	for _, p := range pairs {
		if p.theirs.state == "BACKUP" && p.theirs.master.IsValid() {
			routers = append(routers, p.theirs.master)
		}
		for _, peer := range p.own.cfg.UnicastPeers {
			routers = append(routers, peer.Addr)
		}
	}
	slices.SortFunc(routers, netip.Addr.Compare)
	return slices.Compact(routers), nil
}

func editedFileHint(k proc.Keepalived) string {
	return "undo the edit of " + k.File + ", or reload keepalived to apply it, on all routers if they " +
		"must agree on it. Delete a line that this version of keepalived ignores. Then repeat the command"
}

// refuseCredentials fails if an auth_hmac key is a credential of keepalived's unit. systemd shows that to no
// other unit, and deletes it when the unit stops.
func refuseCredentials(k proc.Keepalived, file *config.Config) error {
	dir, _ := k.Env("CREDENTIALS_DIRECTORY")
	for _, f := range file.KeyFiles() {
		if filepath.Dir(f.V) != filepath.Clean(dir) && !strings.HasPrefix(f.V, "/run/credentials/") {
			continue
		}
		copied := filepath.Join(filepath.Dir(k.File), filepath.Base(f.V)+".key")
		return api.Errorf(api.CodeConflict, "nothing was changed: %s: the auth_hmac key %s is a systemd credential of "+
			"keepalived, which a cluster member cannot read", f.Pos, f.V).
			WithHint("on each router, copy the key, write file:%s in that line, and repeat the command. To copy it, "+
				"run: %s", copied, shellescape.QuoteCommand([]string{"install", "-m", "600", k.Root() + f.V, copied}))
	}
	return nil
}
