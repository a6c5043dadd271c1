// Package lenienttls is a TLS 1.0 to 1.3 client for SSL_GET checks of servers that crypto/tls rejects.
//
// It does not authenticate the server, so it must never be used for anything but health checks.
//
// keepalived does not verify certificates, and OpenSSL accepts much that crypto/tls refuses even with
// InsecureSkipVerify: some CBC suites, negative serial numbers, malformed extensions, short RSA keys, RSA-PSS and
// Ed448 keys. crypto/tls can relax a few of these, but only for the whole process. This client reads only
// the public key from the server's certificate. It verifies the handshake signature if the standard library supports
// that key, and it always verifies the Finished message and the integrity of every record.
//
// It has no session resumption, no ALPN and no HelloRetryRequest: the ClientHello has a key share for every group
// that it offers. All cryptographic primitives come from the standard library and golang.org/x/crypto.
package lenienttls
