package enroll

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"quorate/agent/identity"
	"quorate/api"
)

// AlreadyInitialized returns this host's identity if Init has already run with these options, and an
// error that names the differences if it has run with others. It returns nil, nil if the host is not a
// member.
func AlreadyInitialized(o InitOptions) (*identity.Identity, error) {
	id := currentMember(o.StateDir)
	if id == nil || o.Backup != nil {
		return nil, nil
	}
	tok, err := o.token()
	if err != nil {
		return nil, err
	}
	has := hostFlags(id.Name, id.Address, id.Witness)
	asked := hostFlags(o.Name, o.Address, false)
	has["--cluster"], asked["--cluster"] = id.Cluster.Name, cmp.Or(o.Cluster, defaultCluster)
	if id.InitFlags != nil { // not on a host that joined, or that an older release initialized
		maps.Copy(has, id.InitFlags)
		maps.Copy(asked, o.flags(tok))
	}
	return id, compareFlags(id, has, asked)
}

// AlreadyJoined is AlreadyInitialized for Join. The token that admitted the host needs no network and may
// have expired. With any other token, the cluster that issued it must confirm the membership.
func AlreadyJoined(ctx context.Context, o JoinOptions) (*identity.Identity, error) {
	id := currentMember(o.StateDir)
	if id == nil {
		return nil, nil
	}
	tok, err := o.token()
	if err != nil {
		return nil, err
	}
	err = compareFlags(id, hostFlags(id.Name, id.Address, id.Witness), hostFlags(o.Name, o.Address, o.Witness))
	if err != nil || id.JoinedWith == o.credentials(tok) {
		return id, err
	}
	ctx, cancel := o.withTimeout(ctx)
	defer cancel()
	if err = findMember(ctx, o, &tok, id.Cert); err == nil {
		err = confirmMembership(ctx, id, tok)
	}
	if err != nil {
		what := "the join token"
		if o.Secret != "" {
			what = "the join secret or --member"
		}
		return id, inUse(id, fmt.Sprintf("%s has changed since this host joined, so the cluster must "+
			"confirm that the host is still a member. That check failed: %v",
			what, err))
	}
	return id, nil
}

// currentMember returns the identity in a state directory, or nil if it is missing, damaged or that of a
// removed member. Init and Join handle those cases.
func currentMember(dir string) *identity.Identity {
	id, err := identity.LoadIdentity(dir)
	removal, removalErr := identity.LoadRemoval(dir)
	_, storeErr := os.Stat(filepath.Join(dir, "raft"))
	if cmp.Or(err, removalErr, storeErr) != nil || removal != nil {
		return nil
	}
	return id
}

// confirmMembership asks the members in a token whether they accept this host's key.
func confirmMembership(ctx context.Context, id *identity.Identity, tok identity.Token) (err error) {
	for _, m := range tok.Members {
		if m.Key == id.Self().Key {
			return nil
		}
		if err = askAsMember(ctx, id, m); err == nil || api.AsError(err).Code == api.CodeDenied {
			break
		}
	}
	return err
}

func askAsMember(ctx context.Context, id *identity.Identity, m identity.TokenMember) error {
	client := pinnedClient(m, id.Cert)
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+m.Address+"/api/v1/me", nil)
	if err != nil {
		return err
	}
	res, err := client.Do(req)
	if err != nil {
		why, _ := explainSilence(err, false)
		return fmt.Errorf("%s: %s", m.Address, why)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return api.ReadError(res)
	}
	return nil
}

func hostFlags(name, address string, witness bool) map[string]string {
	return map[string]string{"--name": name, "--address": address, "--witness": strconv.FormatBool(witness)}
}

// flags returns the options that the identity does not show otherwise. It leaves out etcd's credentials.
func (o InitOptions) flags(tok identity.Token) map[string]string {
	f := map[string]string{"--unrestricted": strconv.FormatBool(!o.Policy), "--uses": strconv.Itoa(max(o.Uses, 1)),
		"--ttl": cmp.Or(o.TTL, identity.TokenLife).String()}
	if o.Secret != "" {
		f["--secret-file"] = fmt.Sprintf("the secret with hash %.12s", tok.Hash())
	}
	if e := o.Etcd; e != nil {
		f["--etcd"], f["--etcd-prefix"], f["--etcd-user"] = sortedList(e.Endpoints), e.Prefix, e.User
	}
	return f
}

// credentials identifies the token or secret and the cluster that it is meant for, without revealing it.
func (o JoinOptions) credentials(tok identity.Token) string {
	return strings.TrimSpace(fmt.Sprintf("%.12s %s", tok.Hash(), sortedList(o.otherMembers())))
}

func sortedList(list []string) string { return strings.Join(slices.Sorted(slices.Values(list)), ",") }

func compareFlags(id *identity.Identity, has, asked map[string]string) error {
	all := maps.Clone(has)
	maps.Copy(all, asked)
	var differences []string
	for _, flag := range slices.Sorted(maps.Keys(all)) {
		if has[flag] != asked[flag] {
			differences = append(differences, fmt.Sprintf("%s is %s, but was %s", flag,
				cmp.Or(asked[flag], "not given"), cmp.Or(has[flag], "not given")))
		}
	}
	if len(differences) == 0 {
		return nil
	}
	return inUse(id, strings.Join(differences, "; "))
}

func inUse(id *identity.Identity, difference string) error {
	e := identity.InUse(id)
	e.Message += "; " + difference
	return e.WithHint("nothing was changed. To add another director, run clusterctl member add. To give "+
		"this host different settings, %s", e.Hint)
}
