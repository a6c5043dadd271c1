// Package lab forms and drives clusters of real daemons, and judges them as their clients do. The demo,
// the simulator's real backends, the benchmarks and the tests on real kernels all use it. Its hosts come
// from sim/netns and sim/uml.
//
// A test binary calls [Main], which builds the programs and enters private namespaces. Then:
//
//	d1 := lab.NewDirector(host, programs, dir)
//	_, err := lab.Form(ctx, lab.FormOptions{Config: file}, d1, d2, d3) // init, push and join; d1 owns the VIPs
//
//	stop, err := lab.Serve(rs1, lab.TCP, 80)                 // answers with its host's name
//	client := lab.Client{Host: c1, To: vip80}
//	conns, err := client.OpenMany(ctx, 100)                  // long-lived connections
//	load := client.Load(ctx, 50*time.Millisecond)            // a new connection for each request
//	err = lab.CutPower(host)
//	broken, why := conns.Ask()
//	summary := lab.Summarize(load.Stop(), 50*time.Millisecond)
//
// Every request, over TCP or UDP, is recorded as an [Exchange]: which server answered, and when.
package lab
