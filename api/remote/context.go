package remote

import (
	"cmp"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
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
	"quorate/internal/base/durable"
	"quorate/internal/base/textfile"
	"quorate/internal/base/userfile"
	"quorate/internal/program/memberkey"
)

// Context is the content of a context file: a user's credentials and the directors' addresses.
type Context struct {
	Version int              `json:"version"` // of the file format; files without this field have version 1
	Cluster api.ClusterInfo  `json:"cluster"`
	User    string           `json:"user"`
	Members []cluster.Member `json:"members"` // the directors, with the keys that they must present
	Key     string           `json:"key"`     // the user's private key in PEM format, optionally encrypted

	plainKey string // Key, decrypted
	path     string
}

// contextVersion is the newest format of context files that this release reads, and the one it writes.
const contextVersion = 1

// NewContext returns the context of a new user with the given private key.
func NewContext(u api.CreatedUser, key []byte) *Context {
	return &Context{Version: contextVersion, Cluster: u.Cluster, User: u.Name, Members: u.Members, Key: string(key)}
}

// IsSealed reports whether the key is encrypted.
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
	c.plainKey = c.Key
	_, err = io.WriteString(w, c.Key)
	err = errors.Join(err, w.Close(), lines.Close())
	c.Key = text.String()
	return err
}

// Unseal decrypts the key in memory. The file stays encrypted.
func (c *Context) Unseal(passphrase string) error {
	with, err := age.NewScryptIdentity(passphrase)
	if err != nil {
		return err
	}
	with.SetMaxWorkFactor(userfile.MaxWorkFactor)
	r, err := age.Decrypt(armor.NewReader(strings.NewReader(c.Key)), with)
	if err != nil {
		return api.Errorf(api.CodeUsage, "wrong passphrase for %s", c.path)
	}
	b, err := io.ReadAll(io.LimitReader(r, 64<<10))
	c.plainKey = string(b)
	return err
}

// NewUserKey generates a key pair. It returns the public key and the private key in PEM format.
func NewUserKey() (cluster.Key, []byte, error) {
	k, err := memberkey.New()
	if err != nil {
		return cluster.Key{}, nil, err
	}
	text, err := memberkey.Encode(k)
	return memberkey.Public(k), text, err
}

// ContextPath returns the file of a context. A name with a slash, or of an existing .context file,
// is a path. Other names refer to files in the user's configuration directory.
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

// ContextSuffix is the file name extension of context files.
const ContextSuffix = ".context"

// LoadContext reads the file that [ContextPath] returns for name.
func LoadContext(name string) (*Context, error) {
	path, err := ContextPath(name)
	if err != nil {
		return nil, err
	}
	b, err := userfile.Credential.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, api.Errorf(api.CodeUsage, "there is no context %s: %v", name, err).
			WithHint("ask a cluster admin to create the file: clusterctl user add NAME --role viewer")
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
		err = errors.New("the user name or the list of directors is missing")
	default:
		return c, nil
	}
	return nil, api.Errorf(api.CodeUsage, "%s is not a file written by clusterctl user add: %v", path, err)
}

// Save writes the context file with mode 0600.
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
	return durable.ReplaceFile(path, append(b, '\n'))
}

// Certificate returns the user's TLS client certificate.
func (c *Context) Certificate() (tls.Certificate, error) {
	key, err := memberkey.Parse([]byte(cmp.Or(c.plainKey, c.Key)))
	if err != nil {
		return tls.Certificate{}, api.Errorf(api.CodeUsage, "cannot parse the key in %s: %v", c.path, err)
	}
	return memberkey.Certificate(key, c.User)
}

// PEM returns the user's certificate and key for other TLS clients, such as Prometheus.
func (c *Context) PEM() (cert, key []byte, err error) {
	own, err := c.Certificate()
	if err != nil {
		return nil, nil, err
	}
	key, err = memberkey.Encode(own.PrivateKey.(ed25519.PrivateKey))
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own.Certificate[0]}), key, err
}
