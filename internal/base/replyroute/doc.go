// Package replyroute finds out whether a real server has a route for its replies to arbitrary clients.
package replyroute
