package membercmd

import (
	"context"
	"crypto/tls"
	"errors"
	"path/filepath"
	"time"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/internal/program/dropin"
	"quorate/internal/program/memberkey"
	"quorate/node/host/generations"
)

// refuseClone keeps a clone from leaving. It would remove its original from the cluster, and start a keepalived that
// competes for the VIPs. isRunning says whether clusterd runs here.
func refuseClone(ctx context.Context, stateDir string, isRunning bool) error {
	id, err := identity.LoadIdentity(stateDir)
	if err != nil {
		return nil //nolint:nilerr // without its key, the host cannot act as a member
	}
	clone := api.Clone{Of: id.Name, StateDir: stateDir, Keepalived: dropin.Follows(stateDir) != ""}
	local, _ := (&generations.Dir{Path: filepath.Join(stateDir, "generations")}).LocalOverrides()
	isBarred := local.Clone != nil && local.Clone.Barred
	clone.OriginalRuns = isRunning && isBarred || !isRunning && answersAs(ctx, id)
	if local.Clone == nil && !clone.OriginalRuns {
		return nil
	}
	return clone.Refusal()
}

// answersAs reports whether a host proves this member's key at its address.
func answersAs(ctx context.Context, id *identity.Identity) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	cfg := memberkey.ClientTLS(id.Cert, id.Self().Key, identity.ProtoHTTP,
		func() error { return errors.New("the host has another key") })
	conn, err := (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", id.Address)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
