package flows

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"

	"quorate/cluster/etcdstore"
	"quorate/cluster/flows"
	"quorate/internal/base/pulse"
)

// inEtcd is the Log in the etcd that has the cluster's store.
type inEtcd struct {
	*etcdstore.Log[*flows.Table]
	templates templates
	stop      context.CancelFunc
	ended     sync.WaitGroup
}

// openEtcd takes part in that. file is for the templates, see GroupConfig.
func openEtcd(st *etcdstore.Store, file string, log *slog.Logger) (Log, error) {
	ctx, stop := context.WithCancel(context.Background())
	l := &inEtcd{templates: templates{file: file, log: log}, stop: stop}
	seed := rand.Uint64()
	var err error
	l.Log, err = etcdstore.OpenLog(st, "flows", func() *flows.Table { return flows.NewTable(seed) },
		func() *flows.Table { return l.templates.begin(seed) })
	if err != nil {
		stop()
		return nil, err
	}
	l.ended.Go(func() {
		for pulse.Sleep(ctx, saveEvery) {
			l.templates.save(l)
		}
	})
	return l, nil
}

// Close implements Log.
func (l *inEtcd) Close() error {
	l.stop()
	l.ended.Wait()
	l.templates.save(l)
	return l.Log.Close()
}
