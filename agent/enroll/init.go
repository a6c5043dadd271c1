package enroll

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"quorate/agent/backup"
	"quorate/agent/identity"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/program/memberkey"
	"quorate/node/host/statedir"
)

// InitOptions says what cluster to make.
type InitOptions struct {
	Cluster  string        // name for people; "quorate" when empty
	Name     string        // of the first member = its config-id
	Address  string        // host:port where the other members will reach it
	Uses     int           // how many hosts the first join token admits; 0: one
	TTL      time.Duration // how long that token is valid; 0: identity.TokenLife
	Secret   string        // a join secret to accept instead of a generated token
	StateDir string
	Storage  storage.Maker // nil: that of production
	// Etcd keeps the store in that etcd; the cluster gets a prefix of its own below Etcd.Prefix.
	Etcd *storage.EtcdAccess
	// Policy holds pushed configurations to a script policy on this host, and on those that join.
	Policy bool
	Now    time.Time
	// Backup is what the cluster begins with; nil: nothing.
	Backup *backup.Backup
	// Force restores a backup also while members of its cluster live.
	Force bool
}

const defaultCluster = "quorate"

// token returns the first join token, without members.
func (o InitOptions) token() (identity.Token, error) {
	if o.Secret != "" {
		return identity.SecretToken(o.Secret)
	}
	return identity.NewToken(nil)
}

// InitResult is what init made.
type InitResult struct {
	Identity *identity.Identity
	Token    string // admits further directors until Expires; empty with a join secret
	Expires  time.Time
	Unfit    config.Diagnostics // what keeps this host from running the backup's configuration
}

// Init makes a cluster of one member, offline: its key, its store, and a first join token.
func Init(o InitOptions) (*InitResult, error) {
	if err := identity.CheckName(o.Name); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%v", err)
	}
	if err := identity.CheckAddress(o.Address); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%v", err)
	}
	if o.Backup != nil {
		o.Cluster = o.Backup.Cluster.Name
	}
	o.Cluster = cmp.Or(o.Cluster, defaultCluster)
	if err := identity.CheckName(o.Cluster); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%s", strings.Replace(err.Error(), "node", "cluster", 1))
	}
	if err := identity.CheckNoStore(o.StateDir); err != nil {
		return nil, err
	}
	id := &identity.Identity{Name: o.Name, Address: o.Address, Cluster: api.ClusterInfo{Name: o.Cluster,
		Created: o.Now.UTC().Truncate(time.Second)}}
	var err error
	if id.Key, err = memberkey.New(); err != nil {
		return nil, err
	}
	if id.ID, err = identity.NewMemberID(); err != nil {
		return nil, err
	}
	var cid [8]byte
	_, _ = rand.Read(cid[:]) // it never fails
	id.Cluster.ID = hex.EncodeToString(cid[:])
	var content []cluster.Op
	if o.Backup != nil {
		if content, err = restore(o, id); err != nil {
			return nil, err
		}
	}
	id.Roster.Members = []cluster.Member{id.Self()}
	if err := id.Check(); err != nil {
		return nil, err
	}
	tok, err := o.token()
	if err != nil {
		return nil, err
	}
	rec, err := identity.NewTokenRecord(api.TokenRequest{TTL: cmp.Or(o.TTL, identity.TokenLife), Uses: o.Uses},
		"clusterctl init", o.Now)
	if err != nil {
		return nil, err
	}
	id.InitFlags = o.flags(tok)
	res := &InitResult{Identity: id, Expires: rec.Expires}
	if o.Secret != "" {
		rec.ProofKey = tok.ProofKey()
	} else {
		tok.Members = []identity.TokenMember{{Address: id.Address, Key: id.Self().Key}}
		res.Token = tok.String()
	}
	ops := append(content,
		cluster.Op{Key: identity.KeyCluster, Value: cluster.JSON(id.Cluster)},
		cluster.Op{Key: rules.KeyVersion, Value: []byte(strconv.Itoa(initialSchema(o, content)))},
		cluster.Op{Key: identity.KeyTokens + tok.Hash(), Value: cluster.JSON(rec)})
	st := storage.Or(o.Storage)
	if o.Etcd != nil {
		o.Etcd.Prefix += id.Cluster.Name + "-" + id.Cluster.ID + "/"
		if err := o.Etcd.Prepare(context.Background()); err != nil {
			return nil, api.Errorf(api.CodeUnreachable, "%v", err).
				WithHint(`nothing was created; to test the connection, run "etcdctl endpoint health" with ` +
					`the same endpoints and credentials`)
		}
		st = storage.Production{Etcd: o.Etcd}
	}
	if o.Policy {
		if _, err := statedir.WritePolicy(o.StateDir, false); err != nil {
			return nil, fmt.Errorf("cannot write the script policy: %w", err)
		}
	}
	if err := id.Write(o.StateDir, func(dir string) error {
		return st.Bootstrap(dir, id.Self(), ops)
	}); err != nil {
		return nil, fmt.Errorf("cannot write state directory %s: %w", o.StateDir, err)
	}
	if o.Backup != nil {
		res.Unfit = unfit(o.Backup, o.Name, o.StateDir)
	}
	return res, nil
}
