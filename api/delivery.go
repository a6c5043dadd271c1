package api

import (
	"context"
	"net/http"
)

// Delivery is what came of a message to one receiver.
type Delivery struct {
	To     string `json:"to"`
	Answer string `json:"answer,omitempty"` // what the server has said
	Error  string `json:"error,omitempty"`
	// RetryAfter is set if the server has throttled a relayed notification: the seconds to wait.
	RetryAfter int `json:"retry_after,omitempty"`
}

// NotifyTest is the answer to a test of notifications.
type NotifyTest struct {
	From       string     `json:"from"` // the director that has sent it
	Deliveries []Delivery `json:"deliveries"`
}

// TestNotify has the director send a test message to everybody who gets messages.
func (c *Client) TestNotify(ctx context.Context) (*NotifyTest, error) {
	var t NotifyTest
	err := c.Call(ctx, http.MethodPost, "/api/v1/notify/test", nil, &t)
	return &t, err
}
