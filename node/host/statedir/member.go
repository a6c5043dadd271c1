package statedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"al.essio.dev/pkg/shellescape"

	"quorate/cluster"
)

// JoinAnew is RejoinSteps for a director whose name and address are unknown.
func JoinAnew(dir string) string {
	return RejoinSteps(dir, "NAME", "IP") + ". Replace NAME and IP with this director's name and address"
}

// RejoinSteps gives the commands that rejoin a director whose state directory is damaged. clusterd must
// stop first: it might never learn of its removal, and would keep its VIPs as a foreign router. The
// token is created last, because a removal revokes all tokens.
func RejoinSteps(dir, name, address string) string {
	return fmt.Sprintf("rejoin this director in three steps: (1) On %[1]s: systemctl stop clusterd; mv "+
		"%[2]s %[3]s; (2) On another director: clusterctl member remove %[1]s; clusterctl token create; "+
		"(3) On %[1]s: clusterctl join --name %[1]s --address %[4]s; systemctl start clusterd",
		shellescape.Quote(name), shellescape.Quote(dir), shellescape.Quote(dir+".old"), shellescape.Quote(address))
}

// identity is the part of node.json that the VRRP and checker workers need.
type identity struct {
	ID            uint64 `json:"id,string"`
	Name, Address string
	Witness       bool
}

func parseIdentity(b []byte) (id identity, err error) {
	if err = json.Unmarshal(b, &id); err == nil && id.Name == "" {
		err = errors.New("it contains no director name")
	}
	return id, err
}

// NodeFile is node.json, which says who this director is.
func NodeFile(dir string) Spared {
	return Spared{Dir: dir, Name: "node.json", Check: func(b []byte) error {
		_, err := parseIdentity(b)
		return err
	}}
}

// Member reads from a state directory who this director is. It needs no key: the VRRP and
// checker workers run even if the cluster worker cannot.
func Member(dir string) (cluster.Member, error) {
	b, err := NodeFile(dir).Read()
	if err != nil {
		return cluster.Member{}, fmt.Errorf("cannot determine this director's identity: %w", err)
	}
	id, err := parseIdentity(b)
	if err != nil {
		// A newer file is used as long as it parses, so that a downgrade does not cost the VIPs.
		if err := CheckVersion(filepath.Join(dir, "node.json"), b); err != nil {
			return cluster.Member{}, err
		}
		return cluster.Member{}, fmt.Errorf("%s is damaged (%w): %s", filepath.Join(dir, "node.json"), err,
			JoinAnew(dir))
	}
	return cluster.Member{ID: id.ID, Name: id.Name, Address: id.Address, Witness: id.Witness}, nil
}
