package identity

import (
	"crypto/ed25519"
	"crypto/tls"

	"quorate/api"
	"quorate/api/remote"
	"quorate/cluster"
	"quorate/internal/base/durable"
	"quorate/internal/program/memberkey"
)

// Names that moved to api/remote, internal/program/memberkey and internal/base/durable.

type Context = remote.Context

const ContextSuffix = remote.ContextSuffix

func NewContext(u api.CreatedUser, key []byte) *Context { return remote.NewContext(u, key) }
func NewUserKey() (cluster.Key, []byte, error)          { return remote.NewUserKey() }
func ContextPath(name string) (string, error)           { return remote.ContextPath(name) }
func LoadContext(name string) (*Context, error)         { return remote.LoadContext(name) }

func NewKey() (ed25519.PrivateKey, error)                { return memberkey.New() }
func PublicKey(k ed25519.PrivateKey) cluster.Key         { return memberkey.Public(k) }
func PeerKeys(cs tls.ConnectionState) []cluster.Key      { return memberkey.PeerKeys(cs) }
func PeerKey(cs tls.ConnectionState) (cluster.Key, bool) { return memberkey.PeerKey(cs) }

func Certificate(k ed25519.PrivateKey, name string) (tls.Certificate, error) {
	return memberkey.Certificate(k, name)
}

func Succeed(old tls.Certificate, k ed25519.PrivateKey, name string) (tls.Certificate, error) {
	return memberkey.Succeed(old, k, name)
}

func ClientTLS(own tls.Certificate, want cluster.Key, proto string, mismatch func() error) *tls.Config {
	return memberkey.ClientTLS(own, want, proto, mismatch)
}

func ReplaceFile(path string, data []byte) error { return durable.ReplaceFile(path, data) }
func WriteSynced(path string, data []byte) error { return durable.WriteSynced(path, data) }
