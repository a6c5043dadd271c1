package api

import (
	"context"
	"errors"
	"net/http"

	"quorate/internal/control"
)

// errAlone is the answer of a clusterd without a cluster to what only a cluster could tell.
func errAlone(a control.Standalone) *Error {
	e := Errorf(CodeUnreachable,
		"this command needs a cluster, but clusterd runs standalone here, with the configuration file %s",
		a.File).
		WithHint("to list the real servers: clusterctl services; for state changes, see the clusterd log; "+
			"to dump the VRRP state to keepalived.data in $TMPDIR (/run/quorate under systemd, "+
			"otherwise /tmp): kill -USR1 %d", a.PID)
	e.alone = a.Node
	return e
}

// askAlone asks the checker worker itself if err says that there is no cluster.
func askAlone[T any](ctx context.Context, c *Client, err error, wanted string,
	q control.Question) ([]Answer[T], error) {
	var e *Error
	if !errors.As(err, &e) || e.alone == "" {
		return nil, err
	}
	if wanted != "" && wanted != e.alone {
		return nil, Errorf(CodeNotFound, "%s runs standalone and cannot query other directors", e.alone)
	}
	a := Answer[T]{Node: e.alone}
	err = c.Call(ctx, http.MethodPost, control.AskPath, q, &a.Got)
	return []Answer[T]{a}, err
}
