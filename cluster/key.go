package cluster

import (
	"encoding/base64"
	"fmt"
)

// Key is a member's public key (Ed25519, RFC 8032). The zero Key is nobody's.
type Key [32]byte

// String is the key in base64, as it stands in JSON.
func (k Key) String() string { return base64.StdEncoding.EncodeToString(k[:]) }

// MarshalText implements encoding.TextMarshaler.
func (k Key) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Key) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.Strict().DecodeString(string(text))
	if err != nil || len(b) != len(k) {
		return fmt.Errorf("public key %.60q: expected %d bytes in base64", text, len(k))
	}
	copy(k[:], b)
	return nil
}
