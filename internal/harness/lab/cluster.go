package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"quorate/internal/harness/poll"
)

// maxVoters is the most members that vote. Further ones remain learners.
const maxVoters = 7

// FormOptions adjusts Form.
type FormOptions struct {
	// DefaultPolicy keeps the script policy of a new installation. Otherwise any script may run.
	DefaultPolicy bool
	// SpareJoins is how many more directors can join with the token.
	SpareJoins int
	// Started, if set, is called when a director's daemon has started.
	Started func(Director)
	// Config, if set, is the path of the first generation. The first director runs it alone until it is master of every
	// instance, and only then do the others join. A push to all directors would not guarantee the first owner, because
	// a busy machine can start their timers further apart than their priorities do.
	Config string
}

// Form runs clusterctl init on the first director and join on the others, starts them, and waits until
// they vote. It returns the join token.
func Form(ctx context.Context, o FormOptions, directors ...Director) (token string, err error) {
	args := []string{"init", "--uses", strconv.Itoa(max(1, len(directors)-1+o.SpareJoins)), "-o", "json"}
	if !o.DefaultPolicy {
		args = append(args, "--unrestricted")
	}
	out, err := directors[0].enrol(ctx, args...)
	if err != nil {
		return "", err
	}
	var made struct{ Token string }
	if err := json.Unmarshal([]byte(out), &made); err != nil || made.Token == "" {
		return "", fmt.Errorf("clusterctl init printed no token: %q", out)
	}
	var names []string
	for i, d := range directors {
		if i > 0 {
			if err := d.Join(ctx, made.Token); err != nil {
				return "", err
			}
		}
		if o.Started != nil {
			o.Started(d)
		}
		if i == 0 && o.Config != "" {
			if err := d.serveAlone(ctx, o.Config); err != nil {
				return "", err
			}
		}
		names = append(names, d.Name)
	}
	if err := directors[0].WaitMembers(ctx, names...); err != nil || o.Config == "" {
		return made.Token, err
	}
	return made.Token, directors[0].WaitGeneration(ctx, 1, names...)
}

// serveAlone pushes the first generation to a cluster of one, and waits until the director has won its elections.
func (d Director) serveAlone(ctx context.Context, config string) error {
	if err := d.WaitMembers(ctx, d.Name); err != nil {
		return err
	}
	if _, err := d.Ctl(ctx, "push", config, "-m", "first", "--watch", "0"); err != nil {
		return err
	}
	return d.waitStatus(ctx, d.Name+" is master of every instance", func(st Status) bool {
		return st.count([]string{d.Name}, NodeStatus.masterOfAll) == 1
	})
}

// Join adds the director to a cluster and starts it.
func (d Director) Join(ctx context.Context, token string) error {
	_, err := d.enrol(ctx, "join", token)
	return err
}

// enrol runs clusterctl init or join, and then starts the daemon.
func (d Director) enrol(ctx context.Context, args ...string) (string, error) {
	if err := d.makeDirs(); err != nil {
		return "", err
	}
	out, err := d.Ctl(ctx, append(args, "--name", d.Name, "--address", d.Address, "--state-dir", d.StateDir)...)
	if err != nil {
		return "", err
	}
	return out, d.Start(ctx)
}

// Status is the part of "clusterctl status -o json" that labs use. It is not the product's type, so a
// renamed field breaks a lab as it would break a user's script.
type Status struct {
	Verdict    string
	Etcd       string
	Quorum     bool
	Leader     string
	Generation int64
	Nodes      []NodeStatus
	VIPs       []struct {
		VIP, Instance, Owner string
		Owners               []string
	}
}

// NodeStatus is one member in a Status.
type NodeStatus struct {
	Name, State, Role string
	Generation        int64
	Instances         []InstanceStatus
}

// InstanceStatus is one VRRP instance of a member.
type InstanceStatus struct {
	State    string
	Priority int
}

func (n NodeStatus) masterOfAll() bool {
	return len(n.Instances) > 0 && !slices.ContainsFunc(n.Instances, func(i InstanceStatus) bool { return i.State != "MASTER" })
}

// Status asks the director. A bad verdict is not an error.
func (d Director) Status(ctx context.Context) (st Status, err error) {
	out, err := d.Ctl(ctx, "status", "-o", "json")
	if bad := json.Unmarshal([]byte(out), &st); bad != nil {
		return st, errors.Join(err, fmt.Errorf("status of %s: %w", d.Name, bad))
	}
	return st, nil
}

// WaitMembers waits until the director has quorum and reaches the named members, and they vote.
func (d Director) WaitMembers(ctx context.Context, names ...string) error {
	return d.waitStatus(ctx, fmt.Sprintf("%v are members with quorum", names), func(st Status) bool {
		up := st.count(names, func(n NodeStatus) bool { return n.State != "unreachable" })
		voters := st.count(names, func(n NodeStatus) bool { return n.Role != "learner" })
		return st.Quorum && up == len(names) && voters >= min(len(names), maxVoters)
	})
}

// WaitGeneration waits until the director sees the named members run a generation.
func (d Director) WaitGeneration(ctx context.Context, generation int64, names ...string) error {
	return d.waitStatus(ctx, fmt.Sprintf("%v run generation %d", names, generation), func(st Status) bool {
		return st.count(names, func(n NodeStatus) bool { return n.Generation == generation }) == len(names)
	})
}

func (d Director) waitStatus(ctx context.Context, what string, ok func(Status) bool) error {
	return poll.Until(ctx, poll.Limit, what, func() error {
		st, err := d.Status(ctx)
		if err == nil && !ok(st) {
			err = fmt.Errorf("%s reports %+v", d.Name, st)
		}
		return err
	})
}

// count returns how many of the named members meet a condition.
func (st Status) count(names []string, ok func(NodeStatus) bool) (n int) {
	for _, node := range st.Nodes {
		if slices.Contains(names, node.Name) && ok(node) {
			n++
		}
	}
	return n
}
