package generations

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"quorate/node"
)

// What operators have ordered, and who else there is, lies beside the generations, so that it
// counts after a restart without quorum.
const (
	serverOrders = "orders.json"
	vipOrders    = "vip-orders.json"
	neighbours   = "neighbours.json"
	advertKeys   = "advert-keys.json"
)

// SaveOrders keeps what operators say of real servers, and reports whether that is news.
func (s *Dir) SaveOrders(list []node.ServerOrder) (changed bool, err error) {
	return saveList(s, serverOrders, list)
}

// Orders reads them again.
func (s *Dir) Orders() ([]node.ServerOrder, error) {
	return loadList[node.ServerOrder](s, serverOrders)
}

// SaveVIPOrders does the same with what they say of virtual addresses.
func (s *Dir) SaveVIPOrders(list []node.VIPOrder) (changed bool, err error) {
	return saveList(s, vipOrders, list)
}

// VIPOrders reads them again.
func (s *Dir) VIPOrders() ([]node.VIPOrder, error) {
	return loadList[node.VIPOrder](s, vipOrders)
}

// SaveNeighbours does the same with the other members, whose adverts are known by their addresses.
func (s *Dir) SaveNeighbours(list []node.Neighbour) (changed bool, err error) {
	return saveList(s, neighbours, list)
}

// Neighbours reads them again.
func (s *Dir) Neighbours() ([]node.Neighbour, error) {
	return loadList[node.Neighbour](s, neighbours)
}

// SaveAdvertKeys does the same with the keys for adverts.
func (s *Dir) SaveAdvertKeys(k node.AdvertKeys) (changed bool, err error) {
	return saveList(s, advertKeys, []node.AdvertKeys{k})
}

// AdvertKeys reads them again. Without any there is no error.
func (s *Dir) AdvertKeys() (k node.AdvertKeys, err error) {
	list, err := loadList[node.AdvertKeys](s, advertKeys)
	if err != nil || len(list) == 0 {
		return k, err
	}
	return list[0], list[0].Check()
}

func saveList[T any](s *Dir, name string, list []T) (changed bool, err error) {
	b, err := json.Marshal(list)
	if err != nil {
		return false, err
	}
	path := filepath.Join(s.Path, name)
	old, err := s.readFile(name)
	if err == nil && bytes.Equal(old, append(b, '\n')) || errors.Is(err, os.ErrNotExist) && len(list) == 0 {
		return false, nil
	}
	return true, s.writeBoth(path, append(b, '\n'))
}

func loadList[T any](s *Dir, name string) (list []T, err error) {
	if s == nil {
		return nil, nil // no cluster
	}
	b, err := s.readFile(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &list)
	}
	return list, err
}
