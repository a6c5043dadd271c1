package api

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"quorate/cluster"
)

// Role is what somebody may do. Each one includes those before it; docs/security.md says what.
type Role string

// Roles of people, and of directors, which are admins.
const (
	Anybody  Role = ""         // no right at all is needed
	Viewer   Role = "viewer"   // looks; passwords are masked
	Operator Role = "operator" // changes what runs
	Admin    Role = "admin"    // decides who belongs to the cluster, and sees passwords
)

// Roles are all of them, the least first.
var Roles = []Role{Viewer, Operator, Admin}

func (r Role) rank() int { return slices.Index(Roles, r) + 1 }

// Known says whether there is such a role.
func (r Role) Known() bool { return r.rank() > 0 }

// May says whether somebody with this role may do what needs that one.
func (r Role) May(needs Role) bool { return r.rank() >= needs.rank() }

// WithArticle is the role in a sentence.
func (r Role) WithArticle() string {
	if r == Viewer {
		return "a viewer"
	}
	return "an " + string(r)
}

// Me is who somebody is to a director.
type Me struct {
	Name    string           `json:"name"`
	Role    Role             `json:"role"`
	Members []cluster.Member `json:"members"` // who belongs to the cluster, as far as the director knows
}

// Me asks a director whom it takes the client for.
func (c *Client) Me(ctx context.Context) (Me, error) { return get[Me](ctx, c, "/api/v1/me") }

// LinkRequest is the body of POST /api/v1/links.
type LinkRequest struct {
	Role  Role          `json:"role,omitempty"`     // empty: that of who asks
	Lasts time.Duration `json:"lasts_ns,omitempty"` // the log-in; 0: twelve hours
}

// Link lets a browser into the dashboard: each of URLs with "#" and the Token behind it.
type Link struct {
	URLs   []string  `json:"urls"`
	Token  string    `json:"token"`
	Role   Role      `json:"role"`
	Opened time.Time `json:"opened"` // before that it must be
	Ends   time.Time `json:"ends"`   // the log-in
}

// Link asks for one.
func (c *Client) Link(ctx context.Context, r LinkRequest) (l Link, err error) {
	return call[Link](ctx, c, http.MethodPost, "/api/v1/links", r)
}

// NotMember is what a director says to those whose key it does not know.
const NotMember = "the key of a present member of this cluster is required"

// WrongKey is in what a director says when somebody else answers in place of a member.
const WrongKey = "does not hold the key of"

// User is a person who may use the cluster from any machine: whoever holds the key.
type User struct {
	Name    string      `json:"name"`
	Role    Role        `json:"role"`
	Key     cluster.Key `json:"key"`
	By      string      `json:"by"` // who made it
	Created time.Time   `json:"created"`
	Expires time.Time   `json:"expires,omitzero"` // zero: never
}

// Expired says whether the key has become useless.
func (u User) Expired(now time.Time) bool { return !u.Expires.IsZero() && !now.Before(u.Expires) }

// UserRequest is the body of POST /api/v1/users.
type UserRequest struct {
	Name string        `json:"name"`
	Role Role          `json:"role"`
	Key  cluster.Key   `json:"key"`              // its private half never leaves the client
	TTL  time.Duration `json:"ttl_ns,omitempty"` // 0: it never expires
	By   string        `json:"by,omitempty"`     // what the client says of itself
}

// CreatedUser is the answer: what the file of that person needs besides the key.
type CreatedUser struct {
	User
	Cluster ClusterInfo      `json:"cluster"`
	Members []cluster.Member `json:"members"`
}

// Users lists who may use the cluster from elsewhere.
func (c *Client) Users(ctx context.Context) ([]User, error) {
	return get[[]User](ctx, c, "/api/v1/users")
}

// AddUser makes a user.
func (c *Client) AddUser(ctx context.Context, r UserRequest) (CreatedUser, error) {
	return call[CreatedUser](ctx, c, http.MethodPost, "/api/v1/users", r)
}

// RemoveUser makes a user's key useless.
func (c *Client) RemoveUser(ctx context.Context, name string) (User, error) {
	return call[User](ctx, c, http.MethodDelete, "/api/v1/users/"+url.PathEscape(name), nil)
}

// Rekey gives the user who asks another key.
func (c *Client) Rekey(ctx context.Context, k cluster.Key) (CreatedUser, error) {
	return call[CreatedUser](ctx, c, http.MethodPost, "/api/v1/key", RekeyRequest{Key: k})
}

// RekeyRequest is the body of POST /api/v1/key. The connection proves the old key.
type RekeyRequest struct {
	Key cluster.Key `json:"key"`
}
