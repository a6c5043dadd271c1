package api

import (
	"context"
	"errors"
	"net/http"

	"quorate/internal/program/control"
)

// errAlone is the answer of a clusterd without a cluster to what only a cluster could tell.
func errAlone(a control.Standalone) *Error {
	e := Errorf(CodeUnreachable,
		"this command needs a cluster, but clusterd runs standalone here, with the configuration file %s",
		a.File).
		WithHint("to see the real servers, run clusterctl services. For the VRRP state, run kill -USR1 %d "+
			"and read keepalived.data. That file is written to /run/quorate under systemd, otherwise to "+
			"$TMPDIR or /tmp", a.PID)
	e.alone = a.Node
	return e
}

// askAlone asks the checker worker itself if err says that there is no cluster, and returns the
// answer in the form that merge gives to those of a cluster.
func askAlone[T, M any](ctx context.Context, c *Client, err error, wanted string,
	q control.Question, merge func([]Answer[T]) M) (*M, error) {
	var e *Error
	if !errors.As(err, &e) || e.alone == "" {
		return nil, err
	}
	if wanted != "" && wanted != e.alone {
		return nil, Errorf(CodeNotFound, "%s runs standalone and cannot query other directors", e.alone)
	}
	got, err := call[T](ctx, c, http.MethodPost, control.AskPath, q)
	if err != nil {
		return nil, err
	}
	return new(merge([]Answer[T]{{Node: e.alone, Got: got}})), nil
}
