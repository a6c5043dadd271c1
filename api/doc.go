// Package api is the client library for clusterd's HTTP API, and defines its requests and responses.
// It imports no netlink, nftables or host code.
//
// [NewClient] connects to the control socket on a director. Package remote connects from another
// host with a user's context file. Each member reports its own [NodeStatus]; package health merges
// these into the status of the cluster, and package why explains who owns a VIP.
//
// Responses from other members are untrusted. They are limited in size and sanitized on arrival
// (answers.go).
//
//	GET  /api/v1/node               NodeStatus           GET    /api/v1/tokens           []TokenRecord
//	GET  /api/v1/status             health.Status        POST   /api/v1/tokens           TokenRequest -> CreatedToken
//	GET  /api/v1/generations        []GenerationInfo     DELETE /api/v1/tokens/HASH
//	GET  /api/v1/generations/N      Generation           DELETE /api/v1/members/NAME     cluster.Member
//	GET  /api/v1/events?since=T     Events, of all directors
//	GET  /api/v1/entries?since=T    []node.Entry         POST   /api/v1/join             with a token instead of a member's key
//	GET  /api/v1/services?match=P   Services, a page; /api/v1/node/services: as this director has them, a node.ServicePage
//	GET  /api/v1/conns?any=ADDRESS  Conns; /api/v1/node/conns: what this director's kernel has, KernelConns
//	POST /api/v1/check              CheckRequest -> CheckResult
//	POST /api/v1/push               PushRequest -> PushEvent, one per line
//	POST /api/v1/recover            RecoverRequest -> RecoverResult, from this host only
//	GET  /healthz                   ok
//
// Errors are an Error in JSON: what failed, a code that scripts can test, and what to do next.
//
// To read first: types.go, then client.go.
package api
