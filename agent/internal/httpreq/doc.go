// Package httpreq gives API handlers access to a request: its body, its connection, the caller's
// key and role, and its description in the audit log.
package httpreq
