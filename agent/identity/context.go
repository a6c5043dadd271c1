package identity

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/textfile"
)

// Context is what a user needs to reach a cluster from another machine: a file of his.
type Context struct {
	Version int              `json:"version"` // of the file format; files without this field have version 1
	Cluster api.ClusterInfo  `json:"cluster"`
	User    string           `json:"user"`
	Members []cluster.Member `json:"members"` // whom to ask, and the keys that they must hold
	Key     string           `json:"key"`     // the user's private one: PEM, or that encrypted

	open string // Key without its encryption
	path string
}

// contextVersion is the newest format of context files that this release reads, and the one it writes.
const contextVersion = 1

// NewContext makes the file's content for a user and the private key that was made for him.
func NewContext(u api.CreatedUser, key []byte) *Context {
	return &Context{Version: contextVersion, Cluster: u.Cluster, User: u.Name, Members: u.Members, Key: string(key)}
}

// IsSealed says whether the key is encrypted.
func (c *Context) IsSealed() bool { return strings.HasPrefix(c.Key, armor.Header) }

// Seal encrypts the key with a passphrase.
func (c *Context) Seal(passphrase string) error {
	to, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return err
	}
	var text strings.Builder
	lines := armor.NewWriter(&text)
	w, err := age.Encrypt(lines, to)
	if err != nil {
		return err
	}
	c.open = c.Key
	_, err = io.WriteString(w, c.Key)
	err = errors.Join(err, w.Close(), lines.Close())
	c.Key = text.String()
	return err
}

// Unseal makes an encrypted key usable.
func (c *Context) Unseal(passphrase string) error {
	with, err := age.NewScryptIdentity(passphrase)
	if err != nil {
		return err
	}
	r, err := age.Decrypt(armor.NewReader(strings.NewReader(c.Key)), with)
	if err != nil {
		return api.Errorf(api.CodeUsage, "wrong passphrase for %s", c.path)
	}
	b, err := io.ReadAll(io.LimitReader(r, 64<<10))
	c.open = string(b)
	return err
}

// NewUserKey makes a key pair: the public half for the cluster, and PEM text for the user's file.
func NewUserKey() (cluster.Key, []byte, error) {
	k, err := NewKey()
	if err != nil {
		return cluster.Key{}, nil, err
	}
	pem, err := encodeKey(k)
	return PublicKey(k), pem, err
}

// ContextPath is the file that a context is kept in: what has a slash is a path, a word the name of
// one below the user's configuration directory.
func ContextPath(name string) (string, error) {
	if strings.ContainsRune(name, filepath.Separator) {
		return name, nil
	}
	if _, err := os.Stat(name); err == nil && strings.HasSuffix(name, ContextSuffix) {
		return name, nil
	}
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "quorate", strings.TrimSuffix(name, ContextSuffix)+ContextSuffix), err
}

// ContextSuffix ends the name of every such file.
const ContextSuffix = ".context"

// LoadContext reads a user's file.
func LoadContext(name string) (*Context, error) {
	path, err := ContextPath(name)
	if err != nil {
		return nil, err
	}
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, api.Errorf(api.CodeUsage, "there is no context %s: %v", name, err).
			WithHint("an admin of the cluster creates the file: clusterctl user add NAME --role viewer")
	}
	if err != nil {
		return nil, api.Errorf(api.CodeUsage, "context %s: %v", name, err)
	}
	b = []byte(textfile.Text(b))
	// The version is decoded first, because a newer format may give other fields other types.
	head := struct{ Version int }{Version: 1}
	err = json.Unmarshal(b, &head)
	if head.Version > contextVersion {
		return nil, api.Errorf(api.CodeUsage, "%s has format version %d, but this clusterctl supports only "+
			"up to version %d", path, head.Version, contextVersion).
			WithHint("upgrade clusterctl on this machine")
	}
	c := &Context{Version: head.Version, path: path}
	switch err = cmp.Or(err, json.Unmarshal(b, c)); {
	case err != nil:
	case c.Version < 1:
		err = fmt.Errorf("invalid format version %d", c.Version)
	case len(c.Members) == 0 || c.User == "":
		err = errors.New("it names no user or no directors")
	default:
		return c, nil
	}
	return nil, api.Errorf(api.CodeUsage, "%s is not a file written by clusterctl user add: %v", path, err)
}

// Save writes the file, which only its owner can read.
func (c *Context) Save(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	c.Version = contextVersion
	b, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	c.path = path
	return ReplaceFile(path, append(b, '\n'))
}

// Certificate carries the user's key.
func (c *Context) Certificate() (tls.Certificate, error) {
	key, err := parseKey([]byte(cmp.Or(c.open, c.Key)))
	if err != nil {
		return tls.Certificate{}, api.Errorf(api.CodeUsage, "%s: the key: %v", c.path, err)
	}
	return Certificate(key, c.User)
}
