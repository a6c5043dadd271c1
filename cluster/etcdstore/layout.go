package etcdstore

import (
	"strconv"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// layoutVersion is the version of the keys below Access.Prefix and of their encoding. It is stored
// under keyLayout as plain text, so that it stays readable if the encryption changes. Data without
// that key has version 1.
//
// Members watch the key, read it with every read of the log, and make every log entry conditional
// on it. A release that changes the layout must therefore raise the version first.
const layoutVersion = 1

// checkLayout refuses a layout that this release cannot read. kvs is the result of reading
// keyLayout. The caller holds the turn.
func (s *replica[M]) checkLayout(kvs []*mvccpb.KeyValue) error {
	if len(kvs) == 0 {
		s.layoutRev = 0
		return nil
	}
	key, value := kvs[0].GetKey(), kvs[0].GetValue()
	switch version, err := strconv.Atoi(string(value)); {
	case err != nil || version < 1:
		return wrong("etcd key %s contains %.40q instead of a layout version number", key, value).
			todo("another etcd client changed this key: check who has write access to %s, and restore "+
				"the key's value", s.access.Prefix)
	case version > layoutVersion:
		return wrong("this cluster's data in etcd has layout version %d, but this release supports only "+
			"up to version %d", version, layoutVersion).
			todo("upgrade quorate on this director; until then, it keeps running its last configuration")
	}
	s.layoutRev = kvs[0].GetModRevision()
	return nil
}
