package identity

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/internal/base/durable"
	"quorate/internal/base/fdlimit"
	"quorate/internal/program/memberkey"
	"quorate/node/host/statedir"
)

// Keys of the replicated store that this package owns. The keys of generations are the cluster
// package's.
const (
	KeyCluster = "/cluster" // ClusterInfo, JSON
	KeyTokens  = "/tokens/" // + Token.Hash: TokenRecord, JSON
	KeyUsers   = "/users/"  // + name: User, JSON
	// KeyRemoved + name is the last member of that name whose removal was begun: cluster.Member,
	// JSON.
	KeyRemoved = "/removed/"
	// KeyRecovered is the last Recovery, JSON.
	KeyRecovered = "/recovered"
)

// Identity is what a director is in its cluster: the content of its state directory except for the
// store itself.
//
//	node.json     who this is: cluster, member id, name, address
//	node.key      its private key, made here and nowhere else to be found
//	roster.json   the members as last known, with their public keys
//	raft/         the store      generations/   configurations saved for the workers
type Identity struct {
	Cluster api.ClusterInfo `json:"cluster"`
	ID      uint64          `json:"id,string"`
	Name    string          `json:"name"`
	Address string          `json:"address"`
	// Next is the Address once the host has it.
	Next string `json:"next_address,omitempty"`
	// Witness is read by clusterd as well, which then starts no worker but that of the cluster.
	Witness bool `json:"witness,omitempty"`
	// InitFlags and JoinedWith let init and join recognize a repeated command. They hold no secrets.
	InitFlags  map[string]string `json:"init_flags,omitempty"`
	JoinedWith string            `json:"joined_with,omitempty"`

	Dir    string             `json:"-"`
	Roster raftstore.Roster   `json:"-"`
	Key    ed25519.PrivateKey `json:"-"`
	Cert   tls.Certificate    `json:"-"` // carries Key
	// Former are keys from before, while something may be encrypted for them: see Rekey.
	Former []ed25519.PrivateKey `json:"-"`
}

// Self is the identity as the store names it.
func (id *Identity) Self() cluster.Member {
	return cluster.Member{ID: id.ID, Name: id.Name, Address: id.Address, Key: memberkey.Public(id.Key),
		Witness: id.Witness}
}

// AuthorityName is the file that only a state directory of release 506b534 has.
const AuthorityName = "ca.crt"

var errUnconverted = errors.New("is from an older clusterd (release 0.6.0): start clusterd to convert it")

// LoadIdentity reads a state directory. fs.ErrNotExist in the error means that nobody ran init or
// join here.
func LoadIdentity(dir string) (*Identity, error) {
	if err := statedir.CheckFormat(dir); err != nil {
		return nil, err
	}
	b, err := os.ReadFile(filepath.Join(dir, nodeName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("state directory %s belongs to no cluster yet (node.json: %w); run "+
			"clusterctl init or clusterctl join on this host first", dir, fs.ErrNotExist)
	}
	if err != nil {
		return nil, err
	}
	id := &Identity{}
	if err := json.Unmarshal(b, id); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, nodeName), err)
	}
	id.Dir = dir
	if _, err := os.Stat(filepath.Join(dir, AuthorityName)); err == nil {
		return nil, fmt.Errorf("state directory %s %w", dir, errUnconverted)
	}
	incomplete := func(err error) error {
		if fdlimit.Reached(err) {
			return err
		}
		// The cause is not wrapped: a missing key must not look like an unused directory.
		return &DamagedError{Problem: fmt.Sprintf("state directory %s is incomplete or damaged: %v", dir, err),
			Remedy: statedir.RejoinSteps(dir, id.Name, id.Address)}
	}
	if b, err = os.ReadFile(filepath.Join(dir, keyName)); err != nil {
		return nil, incomplete(err)
	}
	if err = id.readKeyFile(b); err != nil {
		return nil, incomplete(fmt.Errorf("%s: %w", keyName, err))
	}
	if id.Roster, err = LoadRoster(dir); err != nil {
		return nil, incomplete(err)
	}
	if err := id.Check(); err != nil {
		return nil, incomplete(err)
	}
	return id, nil
}

// Check says whether the parts belong together, and makes the key usable.
func (id *Identity) Check() error {
	if id.ID == 0 {
		return errors.New("node.json: no member id")
	}
	if m, ok := id.Roster.Find(id.ID); ok && !id.has(m.Key) {
		return fmt.Errorf("the private key in %s does not match the public key that %s "+
			"lists for %s", keyName, rosterName, id.Name)
	}
	if err := CheckAddress(id.Address); err != nil {
		return err
	}
	if len(id.Cert.Certificate) > 0 {
		return nil
	}
	var err error
	id.Cert, err = memberkey.Certificate(id.Key, id.Name)
	return err
}

// CheckFree says whether a state directory may be filled: it must not hold an identity.
func CheckFree(dir string) error {
	if err := statedir.CheckFormat(dir); err != nil {
		return api.Errorf(api.CodeConflict, "%v", err)
	}
	if r, err := LoadRemoval(dir); err == nil && r != nil {
		return nil // of no use to anybody any more
	}
	if id, err := LoadIdentity(dir); err == nil {
		return InUse(id)
	} else if errors.Is(err, errUnconverted) {
		return api.Errorf(api.CodeConflict, "%v", err).
			WithHint("this director is already a cluster member and needs no init or join. To start over, " +
				"stop clusterd and move the state directory away")
	} else if !errors.Is(err, fs.ErrNotExist) {
		return api.Errorf(api.CodeConflict, "cannot reuse the state directory: %v", err).
			WithHint("use another --state-dir, or stop clusterd and move the directory away")
	}
	return nil
}

// InUse is the error for a state directory that already holds id.
func InUse(id *Identity) *api.Error {
	return api.Errorf(api.CodeConflict, "state directory %s is in use: it belongs to %s (%s) of cluster %s",
		id.Dir, id.Name, id.Address, id.Cluster.Name).
		WithHint("use another --state-dir; to start over, stop clusterd and remove the existing state " +
			"directory (data stored only there is lost)")
}

// CheckNoStore is CheckFree for a new cluster. It also refuses a member's store whose node.json is
// missing, because that store may be the only copy. A removed member's store and the remains of an
// interrupted Write may be replaced.
func CheckNoStore(dir string) error {
	if err := CheckFree(dir); err != nil {
		return err
	}
	exists := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	}
	// A Write that was killed just after it finished leaves an empty staging directory.
	staged, _ := os.ReadDir(filepath.Join(dir, stagingName))
	if !exists("raft") || len(staged) > 0 || exists(RemovalName) {
		return nil
	}
	hint := "to start a new cluster, stop clusterd and move the directory away"
	if exists(nodeName + statedir.SpareSuffix) {
		hint = "restart clusterd to restore node.json from its spare copy. Or, " + hint
	}
	return api.Errorf(api.CodeConflict, "state directory %s contains cluster data, but the file node.json "+
		"is missing",
		dir).WithHint("%s", hint)
}

// makeDir makes a state directory. The user that clusterd runs its cluster worker as must get
// there.
func makeDir(dir string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), os.MkdirAll(dir, 0o700))
}

// CheckWritable tries whether so many bytes can be written to a state directory, which is made if
// need be, and leaves nothing behind. It is better to know before the cluster has admitted this
// host, or committed a generation.
func CheckWritable(dir string, bytes int) error {
	_, serr := os.Stat(dir)
	if err := makeDir(dir); err != nil {
		return err
	}
	probe := filepath.Join(dir, ".probe")
	err := durable.WriteSynced(probe, make([]byte, bytes))
	if rerr := os.Remove(probe); err == nil {
		err = rerr
	}
	if errors.Is(serr, fs.ErrNotExist) {
		_ = os.Remove(dir) // only if empty
	}
	return err
}

// stagingName is where an identity is put together inside the state directory before its parts are
// moved into place.
const stagingName = ".new"

// Write fills a state directory so that a crash at any point leaves either no identity or a whole
// one: everything is written to a staging directory, synced and renamed, node.json last. makeStore
// makes the store's directory at the given path.
func (id *Identity) Write(dir string, makeStore func(dir string) error) (err error) {
	_, serr := os.Stat(dir)
	made := errors.Is(serr, fs.ErrNotExist)
	if err := makeDir(dir); err != nil {
		return err
	}
	stage := filepath.Join(dir, stagingName)
	defer func() {
		if err != nil {
			_ = os.RemoveAll(stage)
			if made {
				_ = os.Remove(dir) // only if empty
			}
		}
	}()
	if err := os.Chmod(dir, 0o700); err != nil {
		return err
	}
	if err := os.RemoveAll(stage); err != nil { // of an attempt that was killed
		return err
	}
	if err := os.Mkdir(stage, 0o700); err != nil {
		return err
	}
	if err := makeStore(filepath.Join(stage, "raft")); err != nil {
		return fmt.Errorf("cannot create the store: %w", err)
	}
	node, err := id.nodeJSON()
	if err != nil {
		return err
	}
	key, err := id.keyFile()
	if err != nil {
		return err
	}
	parts := []struct {
		name string
		data []byte
	}{{keyName, key}, {rosterName, rosterJSON(savedRoster{Roster: id.Roster})},
		{nodeName, node}}
	for _, p := range parts {
		if err := durable.WriteSynced(filepath.Join(stage, p.name), p.data); err != nil {
			return err
		}
	}
	// Without node.json whatever lies here is of an attempt that failed half-way, or of a member
	// that was removed.
	for _, name := range []string{nodeName + statedir.SpareSuffix, nodeName, RemovalName, "generations", "raft"} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	for _, name := range []string{"raft", keyName, rosterName, nodeName} {
		if name == nodeName {
			if err := durable.SyncDir(dir); err != nil {
				return err
			}
		}
		if err := os.Rename(filepath.Join(stage, name), filepath.Join(dir, name)); err != nil {
			return errors.Join(err, removeParts(dir))
		}
	}
	_ = os.Remove(stage)
	id.Dir = dir
	return durable.SyncDir(dir)
}

// nodeName is the file that says who this is.
const nodeName = "node.json"

func (id *Identity) nodeJSON() ([]byte, error) {
	b, err := json.MarshalIndent(struct {
		Version int `json:"version"`
		*Identity
	}{statedir.Version, id}, "", "  ")
	return append(b, '\n'), err
}

// Save writes who this is anew: another address.
func (id *Identity) Save() error {
	b, err := id.nodeJSON()
	if err != nil {
		return err
	}
	path := filepath.Join(id.Dir, nodeName)
	if err := durable.ReplaceFile(path, b); err != nil {
		return err
	}
	statedir.WriteSpare(path, b, durable.ReplaceFile)
	return nil
}

// removeParts takes back what an interrupted write has moved into place.
func removeParts(dir string) error {
	var errs []error
	for _, name := range []string{nodeName, rosterName, keyName, "raft"} {
		errs = append(errs, os.RemoveAll(filepath.Join(dir, name)))
	}
	return errors.Join(errs...)
}

// NewMemberID draws an id that no member has had: a removed id must never come back (raft forbids
// it).
func NewMemberID() (uint64, error) {
	var b [8]byte
	for {
		if _, err := rand.Read(b[:]); err != nil {
			return 0, err
		}
		if id := binary.BigEndian.Uint64(b[:]) >> 1; id != 0 {
			return id, nil
		}
	}
}

// RemovalName is the file of the state directory that holds the Removal of a member that is none
// any more.
const RemovalName = "removed.json"

// LoadRemoval returns nil for a present member.
func LoadRemoval(dir string) (*api.Removal, error) {
	b, err := os.ReadFile(filepath.Join(dir, RemovalName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := &api.Removal{}
	if err := json.Unmarshal(b, r); err != nil {
		return nil, fmt.Errorf("%s: %w", RemovalName, err)
	}
	return r, nil
}

// DamagedError reports a state directory whose key or member list is missing or unreadable.
type DamagedError struct{ Problem, Remedy string }

func (e *DamagedError) Error() string { return e.Problem + ". To repair it, " + e.Remedy }

// Anew gives the commands that bring back a member whose state directory is unusable.
func Anew(id *Identity, dir string, members int) string {
	if members == 1 {
		return fmt.Sprintf("re-create the cluster: systemctl stop clusterd; mv %s %s.old; clusterctl init "+
			"--cluster %s --name %s --address %s; systemctl start clusterd; clusterctl push keepalived.conf",
			shellescape.Quote(dir), shellescape.Quote(dir), shellescape.Quote(id.Cluster.Name),
			shellescape.Quote(id.Name), shellescape.Quote(id.Address))
	}
	return statedir.RejoinSteps(dir, id.Name, id.Address)
}
