package storeadmin

import (
	"context"
	"net/http"

	"quorate/agent/backup"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/api"
)

// HandleSnapshot returns the whole store at one revision. Without quorum it returns the local
// replica, and marks the backup as unconfirmed.
func (s *Service) HandleSnapshot(r *http.Request) (any, error) {
	httpreq.Describe(r, "snapshot save, with all passwords")
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.SyncTimeout)
	defer cancel()
	id := s.Self.ID()
	b := &backup.Backup{Head: backup.Head{Cluster: id.Cluster, Members: s.Self.Members(), By: id.Name,
		Version: s.Version, Time: s.Self.Now().UTC()}}
	if b.KVs, b.Rev, err = st.Range(ctx, ""); err != nil {
		b.KVs, b.Rev = st.LocalRange("")
	}
	b.Confirmed = err == nil
	if len(b.KVs) == 0 {
		return nil, api.Errorf(api.CodeStore, "%s has not received the cluster's data yet", id.Name).
			WithHint("save the backup from another director")
	}
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/x-ndjson")
		_ = b.Write(w) // the client counts the lines
	}, nil
}
