package etcdstore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/hpke"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"errors"
	"fmt"

	"filippo.io/edwards25519"

	"quorate/cluster"
)

// secret is the key that seals values. Each removal of a member makes a new one, of the next epoch,
// that the removed one does not get.
type secret struct {
	epoch uint32
	aead  cipher.AEAD
	raw   []byte
}

const secretBytes = 32

func newSecret(epoch uint32, raw []byte) (secret, error) {
	if raw == nil {
		raw = make([]byte, secretBytes)
		_, _ = rand.Read(raw) // never fails
	}
	if len(raw) != secretBytes {
		return secret{}, fmt.Errorf("the cluster secret is corrupt: it is %d bytes "+
			"long, expected %d", len(raw), secretBytes)
	}
	block, err := aes.NewCipher(raw)
	if err != nil {
		return secret{}, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return secret{epoch, aead, raw}, err
}

// sealedHeader is what a sealed value begins with: a version, and the epoch of its secret.
const sealedHeader = 1 + 4

// seal encrypts the value of a key. It can be opened under that key only, and after the same chain:
// nobody can put it elsewhere.
func (s secret) seal(key string, chain, value []byte) []byte {
	b := binary.BigEndian.AppendUint32([]byte{1}, s.epoch)
	return append(b, s.aead.Seal(nil, nil, value, additional(b, key, chain))...)
}

func additional(header []byte, key string, chain []byte) []byte {
	b := binary.AppendUvarint(append([]byte{}, header...), uint64(len(key)))
	return append(append(b, key...), chain...)
}

var (
	errForged = errors.New("not written by a member")
	errEpoch  = errors.New("encrypted with a different cluster secret")
)

func (s secret) open(key string, chain, sealed []byte) ([]byte, error) {
	epoch, err := epochOf(sealed)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	if epoch != s.epoch {
		return nil, fmt.Errorf("etcd key %s was %w (epoch %d, expected %d)", key, errEpoch, epoch, s.epoch)
	}
	b, err := s.aead.Open(nil, nil, sealed[sealedHeader:], additional(sealed[:sealedHeader], key, chain))
	if err != nil {
		return nil, fmt.Errorf("etcd key %s was %w", key, errForged)
	}
	return b, nil
}

func epochOf(sealed []byte) (uint32, error) {
	if len(sealed) < sealedHeader || sealed[0] != 1 {
		return 0, errForged
	}
	return binary.BigEndian.Uint32(sealed[1:]), nil
}

// link is the chain after another entry of the log: it stands for all entries up to this one.
func link(chain, sealed []byte) []byte {
	h := sha256.New()
	h.Write(chain)
	h.Write(sealed)
	return h.Sum(nil)
}

// A secret travels to members encrypted with HPKE (RFC 9180) for the keys by which they are known.
// Those are for signatures; X25519 takes the same curve in another form (RFC 7748 4.1).
const secretInfo = "quorate cluster secret"

func wrapSecret(to cluster.Key, raw []byte) ([]byte, error) {
	p, err := new(edwards25519.Point).SetBytes(to[:])
	if err != nil {
		return nil, fmt.Errorf("invalid member key: %w", err)
	}
	x, err := ecdh.X25519().NewPublicKey(p.BytesMontgomery())
	if err != nil {
		return nil, err
	}
	pk, err := hpke.NewDHKEMPublicKey(x)
	if err != nil {
		return nil, err
	}
	return hpke.Seal(pk, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(secretInfo), raw)
}

func unwrapSecret(own ed25519.PrivateKey, sealed []byte) ([]byte, error) {
	if len(own) != ed25519.PrivateKeySize {
		return nil, errors.New("this member has no private key")
	}
	h := sha512.Sum512(own.Seed())
	x, err := ecdh.X25519().NewPrivateKey(h[:32])
	if err != nil {
		return nil, err
	}
	sk, err := hpke.NewDHKEMPrivateKey(x)
	if err != nil {
		return nil, err
	}
	return hpke.Open(sk, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(secretInfo), sealed)
}
