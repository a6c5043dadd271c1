package httpreq

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/program/memberkey"
)

type (
	connKey   struct{}
	roleKey   struct{}
	actionKey struct{}
)

// ReadJSON decodes the request body and rejects unknown fields.
func ReadJSON(r *http.Request, to any) error {
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	if err := d.Decode(to); err != nil {
		var big *http.MaxBytesError
		if errors.As(err, &big) {
			return api.Errorf(api.CodeUsage, "the request is larger than %d bytes", big.Limit)
		}
		return api.Errorf(api.CodeUsage, "request body: %v", err)
	}
	return nil
}

// JSON adapts a handler that takes the decoded request body.
func JSON[T any](serve func(*http.Request, T) (any, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		var body T
		if err := ReadJSON(r, &body); err != nil {
			return nil, err
		}
		return serve(r, body)
	}
}

// File is a handler's result that is sent as it is.
func File(contentType string, data []byte) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", contentType)
		_, _ = w.Write(data) // fails only if the client has disconnected
	}
}

// WithConn stores a connection in the context of its requests.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// Conn returns the connection of a request, or nil.
func Conn(r *http.Request) net.Conn {
	c, _ := r.Context().Value(connKey{}).(net.Conn)
	return c
}

// Key returns the key that the caller has proved to hold, or the zero key, which nobody has.
func Key(r *http.Request) (k cluster.Key) {
	if r.TLS != nil {
		k, _ = memberkey.PeerKey(*r.TLS)
	}
	return k
}

// WithRole returns r with the caller's role.
func WithRole(r *http.Request, role api.Role) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), roleKey{}, role))
}

// Role returns the caller's role.
func Role(r *http.Request) api.Role {
	role, _ := r.Context().Value(roleKey{}).(api.Role)
	return role
}

// WithAction returns a request for which Describe writes to action.
func WithAction(r *http.Request, action *string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), actionKey{}, action))
}

// Describe names the requested change for the audit log. The default is the method and path.
func Describe(r *http.Request, format string, args ...any) {
	if action, ok := r.Context().Value(actionKey{}).(*string); ok {
		*action = api.OneLine(fmt.Sprintf(format, args...), 300)
	}
}
