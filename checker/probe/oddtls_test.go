package probe_test

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"quorate/internal/harness/testenv"
)

func (s *oddSite) openssl(args string) {
	s.Helper()
	cmd := exec.Command("openssl", strings.Fields(args)...)
	cmd.Dir = s.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("openssl %s: %v\n%s", args, err, out)
	}
}

// opensslServer starts openssl s_server, which answers every request with status 200.
func (s *oddSite) opensslServer(args string) netip.AddrPort {
	s.Helper()
	cmd := exec.Command("openssl", strings.Fields("s_server -www -accept 127.0.0.1:0 "+args)...)
	cmd.Dir = s.dir
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if at, found := strings.CutPrefix(lines.Text(), "ACCEPT "); found {
			go func() { _, _ = io.Copy(io.Discard, out) }()
			return netip.MustParseAddrPort(at)
		}
	}
	_ = cmd.Wait()
	s.Fatalf("openssl s_server %s did not start:\n%s", args, &complaints)
	return netip.AddrPort{}
}

// renegotiatingServer asks for a client certificate after the request, and responds when it has one, as IIS and Apache
// do. It controls one openssl s_server per connection through that program's standard input.
func (s *oddSite) renegotiatingServer(args string, times int) netip.AddrPort {
	return serveTCP(s, "127.0.0.1:0", func(client *net.TCPConn) {
		cmd := exec.CommandContext(s.Context(), "openssl",
			strings.Fields("s_server -accept 127.0.0.1:0 -naccept 1 -tls1_2 -state -no_resumption_on_reneg "+args)...)
		in, _ := cmd.StdinPipe()
		out, _ := cmd.StdoutPipe()
		if cmd.Dir, cmd.Stderr = s.dir, cmd.Stdout; cmd.Start() != nil {
			return
		}
		defer func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}()
		lines := bufio.NewScanner(out)
		await := func(prefix string) string {
			for lines.Scan() && !strings.HasPrefix(lines.Text(), prefix) {
			}
			return strings.TrimPrefix(lines.Text(), prefix)
		}
		server, err := net.Dial("tcp", await("ACCEPT "))
		if err != nil {
			return
		}
		defer func() { _ = server.Close() }()
		var relays sync.WaitGroup
		go func() {
			_, _ = io.Copy(server, client)
			_ = server.Close()
		}()
		relays.Go(func() { _, _ = io.Copy(client, server) })
		await("Host: ")
		for i := range times {
			_, _ = io.WriteString(in, "R\n")
			if i == 0 { // s_server asks for the certificate only once
				await("SSL_accept:SSLv3/TLS read certificate verify")
			}
			await("SSL_accept:SSLv3/TLS write finished")
		}
		_, _ = io.WriteString(in, statusOK+"\r\n")
		_ = in.Close() // s_server then closes the connection
		relays.Wait()
	})
}

// withoutAlert relays to a server, but closes the connection if the server's first record is an alert.
func (s *oddSite) withoutAlert(at netip.AddrPort) netip.AddrPort {
	return serveTCP(s, "127.0.0.1:0", func(client *net.TCPConn) {
		server, err := net.Dial("tcp", at.String())
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(server, client)
			_ = server.Close()
		}()
		const alert = 21
		r := bufio.NewReader(server)
		if head, err := r.Peek(1); err == nil && head[0] != alert {
			_, _ = io.Copy(client, r)
		}
	})
}

// addClientCertificate writes an SSL block with an encrypted key. The certificate's issuer is only in the ca file.
func (s *oddSite) addClientCertificate() {
	const ec = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 "
	s.openssl(ec + "-nodes -subj /CN=root -keyout root.key -out root.crt")
	s.openssl(ec + "-nodes -subj /CN=issuer -CA root.crt -CAkey root.key -keyout issuer.key -out issuer.crt")
	s.openssl(ec + "-passout pass:s3cr3t -subj /CN=client -CA issuer.crt -CAkey issuer.key " +
		"-keyout client.key -out client.crt")
	s.ssl = strings.ReplaceAll("SSL {\npassword s3cr3t\nca DIR/issuer.crt\ncertificate DIR/client.crt\n"+
		"key DIR/client.key\n}\n", "DIR", s.dir)
}

func (s *oddSite) addTLS() {
	testenv.Need(s, "openssl")
	s.addClientCertificate()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		s.Fatal(err)
	}
	s.write("rsa.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY",
		Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	s.addOpenSSLServers()
	s.addGoTLSServers(key)
}

func (s *oddSite) addOpenSSLServers() {
	certificate := func(name, key, options string) string {
		if !strings.HasSuffix(key, ".key") {
			options += " -nodes -keyout " + name + ".key -newkey " + key
			key = name + ".key"
		} else {
			options += " -key " + key
		}
		s.openssl("req -x509 -subj /CN=server -out " + name + ".crt " + options)
		return "-cert " + name + ".crt -key " + key + " "
	}
	get := func(name string, want verdicts, path, args string) {
		s.add("tls/"+name, want, s.opensslServer(args), "SSL_GET", "url {;path "+path+";}")
	}
	add := func(name string, want verdicts, args string) { get(name, want, "/", args) }
	const weak = "-cipher ALL:@SECLEVEL=0 "
	const verify = "-Verify 3 -verify_return_error -CAfile root.crt "
	usual := certificate("usual", "rsa.key", "")
	negative := certificate("negative", "rsa.key", "-set_serial -5")
	small := certificate("small", "rsa:512", "")

	add("TLS 1.3", bothUp, usual+"-tls1_3")
	add("TLS 1.1", onlyOursUp, usual+weak+"-tls1_1")
	add("TLS 1.0", onlyOursUp, usual+weak+"-tls1")
	for _, cipher := range []string{"AES128-GCM-SHA256", "AES256-SHA", "AES256-SHA256", "ECDHE-RSA-AES256-SHA384"} {
		add(cipher+" only", bothUp, usual+"-tls1_2 -cipher "+cipher)
	}
	add("CAMELLIA only", bothDown, usual+"-tls1_2 -cipher CAMELLIA128-SHA")
	add("P-521 only", bothUp, usual+"-groups P-521")
	add("X448 only", onlyKeepalivedUp, usual+"-tls1_3 -groups X448")
	add("TLS 1.3 with ffdhe2048 only", onlyKeepalivedUp, usual+"-tls1_3 -groups ffdhe2048")
	add("SHA-1 handshake signature", onlyOursUp, usual+"-cipher ECDHE:@SECLEVEL=0 -tls1_2 -sigalgs RSA+SHA1")
	add("SHA-1 certificate", bothUp, certificate("sha1", "rsa.key", "-sha1")+weak)
	add("negative serial", bothUp, negative)
	add("negative serial, TLS 1.2", bothUp, negative+"-tls1_2")
	add("negative serial, TLS 1.0", onlyOursUp, negative+weak+"-tls1")
	add("negative serial, RSA key exchange", bothUp, negative+"-tls1_2 -cipher AES128-SHA")
	add("512-bit RSA key", bothUp, small+"-tls1_2 -cipher kRSA:@SECLEVEL=0")
	add("RSA-PSS key", bothUp, certificate("pss", "rsa-pss", "-pkeyopt rsa_keygen_bits:1024")+weak)
	add("Ed25519 key", bothUp, certificate("ed25519", "ed25519", ""))
	add("client certificate", bothUp, usual+verify)
	add("client certificate, negative serial, TLS 1.2", bothUp, negative+verify+"-tls1_2")
	add("client certificate, negative serial", bothUp, negative+verify)
	add("client certificate from another issuer", bothDown, usual+"-Verify 3 -verify_return_error -CAfile usual.crt")
	get("response during renegotiation", bothUp, "/reneg", usual+"-tls1_2")
	for name, cert := range map[string]string{"renegotiation": usual, "renegotiation, negative serial": negative} {
		s.add("tls/"+name, bothUp, s.renegotiatingServer(cert, 1), "SSL_GET", "url {;path /;}")
	}
	s.add("tls/4 renegotiations", bothUp, s.renegotiatingServer(usual, 4), "SSL_GET", "url {;path /;}")
	s.add("tls/5 renegotiations", onlyKeepalivedUp, s.renegotiatingServer(usual, 5), "SSL_GET", "url {;path /;}")
	s.add("tls/AES256-SHA384 only, no alert", bothUp,
		s.withoutAlert(s.opensslServer(usual+"-tls1_2 -cipher ECDHE-RSA-AES256-SHA384")), "SSL_GET", "url {;path /;}")
}

func (s *oddSite) addGoTLSServers(key *rsa.PrivateKey) {
	issue := func(template x509.Certificate) []byte {
		template.SerialNumber = big.NewInt(1)
		der, err := x509.CreateCertificate(rand.Reader, &template, &template, key.Public(), key)
		if err != nil {
			s.Fatal(err)
		}
		return der
	}
	chain := func(ders ...[]byte) *tls.Config {
		return &tls.Config{Certificates: []tls.Certificate{{Certificate: ders, PrivateKey: key}}}
	}
	expired := issue(x509.Certificate{NotBefore: time.Unix(1e9, 0), NotAfter: time.Unix(1.1e9, 0)})
	const closeNotify = "<close_notify>"
	add := func(name string, want verdicts, config *tls.Config, settings string, script ...string) {
		s.add("tls/"+name, want, serveTCP(s, "127.0.0.1:0", func(tcp *net.TCPConn) {
			conn := tls.Server(tcp, config)
			readRequest(conn)
			if last := len(script) - 1; script[last] == closeNotify {
				play(conn, tcp, script[:last])
				_ = conn.Close()
			} else {
				play(conn, tcp, script)
			}
		}), "SSL_GET", settings+";url {;path /;"+digestOf("well")+";}")
	}
	const page = statusOK + "\r\nwell"
	extensions := func(list ...pkix.Extension) *tls.Config {
		return chain(issue(x509.Certificate{ExtraExtensions: list}))
	}
	private := pkix.Extension{Id: asn1.ObjectIdentifier{1, 3, 9999, 1}, Value: []byte{5, 0}}
	with := func(change func(*tls.Config)) *tls.Config {
		config := chain(expired)
		change(config)
		return config
	}
	needsName := func(name string) *tls.Config {
		return with(func(c *tls.Config) {
			c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
				if hello.ServerName != name {
					return nil, errors.New("unknown name")
				}
				return chain(expired), nil
			}
		})
	}

	add("expired certificate", bothUp, chain(expired), "", page, closeNotify)
	add("duplicate extension", bothUp, extensions(private, private), "", page, closeNotify)
	add("malformed subjectAltName", bothUp, extensions(pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 17},
		Value: []byte{0x30, 5, 0x87, 3, 1, 2, 3}}), "", page, closeNotify)
	add("underscore in a PrintableString", bothUp, chain(bytes.ReplaceAll(
		issue(x509.Certificate{Subject: pkix.Name{CommonName: "web-server-1"}}),
		[]byte("web-server-1"), []byte("web_server_1"))), "", page, closeNotify)
	add("malformed intermediate", bothUp, chain(expired, extensions(private, private).Certificates[0].Certificate[0]),
		"", page, closeNotify)
	add("3DES only", onlyOursUp, with(func(c *tls.Config) {
		c.MaxVersion, c.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA}
	}), "", page, closeNotify)
	add("post-quantum key exchange only", onlyOursUp, with(func(c *tls.Config) {
		c.MinVersion, c.CurvePreferences = tls.VersionTLS13, []tls.CurveID{tls.X25519MLKEM768}
	}), "", page, closeNotify)
	otherKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		s.Fatal(err)
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		add("key of another certificate, "+tls.VersionName(version), bothDown, with(func(c *tls.Config) {
			c.MaxVersion, c.Certificates[0].PrivateKey = version, otherKey
		}), "", page, closeNotify)
	}
	add("no close_notify", bothUp, chain(expired), "", page)
	add("reset after the body", bothUp, chain(expired), "", page, pause, pause, pause, reset)
	add("reset after a wrong body", bothDown, chain(expired), "", statusOK+"\r\nwe", pause, reset)
	add("SNI", bothUp, needsName("a.example"), "enable_sni;virtualhost a.example", page, closeNotify)
	add("SNI with a port", bothUp, needsName("a.example:8443"), "enable_sni;virtualhost a.example:8443", page, closeNotify)
	add("SNI with an address", bothUp, needsName("192.0.2.7"), "enable_sni;virtualhost 192.0.2.7", page, closeNotify)
	add("SNI not enabled", bothDown, needsName("a.example"), "virtualhost a.example", page, closeNotify)
	add("client certificate, issuer not listed", bothUp, with(func(c *tls.Config) {
		other, err := tls.LoadX509KeyPair(filepath.Join(s.dir, "usual.crt"), filepath.Join(s.dir, "rsa.key"))
		if err != nil {
			s.Fatal(err)
		}
		c.ClientAuth, c.ClientCAs = tls.RequireAnyClientCert, x509.NewCertPool()
		c.ClientCAs.AddCert(other.Leaf)
	}), "", page, closeNotify)
	for name, want := range map[string]verdicts{"one record": bothUp, "two records": bothDown} {
		s.add("tls/regex in the status line, "+name, want, serveTCP(s, "127.0.0.1:0", func(tcp *net.TCPConn) {
			conn := tls.Server(tcp, chain(expired))
			readRequest(conn)
			if want == bothUp {
				play(conn, tcp, []string{statusOK + "\r\nsick"})
			} else {
				play(conn, tcp, []string{statusOK + "\r\n", "sick"})
			}
		}), "SSL_GET", "url {;path /;regex OK;}")
	}
	s.add("tls/hangs on a large ClientHello", bothUp, serveTCP(s, "127.0.0.1:0", func(tcp *net.TCPConn) {
		r := bufio.NewReader(tcp)
		if head, err := r.Peek(5); err != nil || head[3] >= 4 {
			play(tcp, tcp, []string{hang})
			return
		}
		conn := tls.Server(peeked{tcp, r}, chain(expired))
		readRequest(conn)
		play(conn, tcp, []string{page})
	}), "SSL_GET", "url {;path /;}")
}

// peeked is a connection whose first bytes are in a buffer.
type peeked struct {
	net.Conn
	buffered io.Reader
}

func (p peeked) Read(b []byte) (int, error) { return p.buffered.Read(b) }
