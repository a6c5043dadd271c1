// Package probe carries out single attempts of health checks. It decides nothing: package checker
// does.
//
// A probe takes a while and says whether the server answered, the weight it shall have if the check
// knows one, and in words what happened:
//
//	r := probe.Run(ctx, probe.Host{}, check) // check is a *config.Check, with everything its block says
//	machine.Step(now, r)
//
// The words are for operators: they go into logs, mails and the status of a real server. They name
// the cause as precisely as the kernel tells it, since "connection refused", "no answer within 3s"
// and "no route to host" send an operator to three different places.
//
// Each kind of check is one file, which registers itself under the name of its block in
// keepalived.conf. What arrives from a server is bounded in size and time, whatever the server
// does.
//
// SSL_GET fails if the server's private key does not match its certificate. It cannot detect this for
// Ed448 keys, RSA-PSS keys, RSA keys under 1024 bits, or keys that Go cannot parse.
//
// Like keepalived, a regex searches the status line and headers only if the read that ends them also
// holds body bytes. regex_min_offset and regex_max_offset then count from the start of the response.
//
// An HTTP check fails if the response takes longer than both delay_loop and four times
// connect_timeout. The time to receive the body counts only if digest or regex is set.
package probe
