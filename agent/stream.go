package agent

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"

	"quorate/agent/internal/httpreq"
	"quorate/cluster"
)

// answerMember serves a request that came over a standing connection, as if it had come by one of
// its own.
func (s *Server) answerMember(ctx context.Context, _ cluster.Member, conn net.Conn,
	question []byte) ([]byte, error) {
	req, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(question)))
	if err != nil {
		return nil, err
	}
	c, ok := conn.(*tls.Conn)
	if !ok {
		return nil, errors.New("the connection does not use TLS")
	}
	state := c.ConnectionState()
	req.TLS, req.RemoteAddr = &state, conn.RemoteAddr().String()
	w := &recorded{header: http.Header{}, status: http.StatusOK}
	s.forMembers.ServeHTTP(w, req.WithContext(httpreq.WithConn(ctx, conn)))
	res := http.Response{StatusCode: w.status, ProtoMajor: 1, ProtoMinor: 1, Header: w.header,
		Body: io.NopCloser(&w.body), ContentLength: int64(w.body.Len())}
	var out bytes.Buffer
	err = res.Write(&out)
	return out.Bytes(), err
}

// recorded is an answer that is sent when it is complete.
type recorded struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (r *recorded) Header() http.Header         { return r.header }
func (r *recorded) WriteHeader(status int)      { r.status = status }
func (r *recorded) Write(b []byte) (int, error) { return r.body.Write(b) }
