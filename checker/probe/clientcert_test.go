package probe_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/harness/testenv"
)

// TestSSLBlock loads keys that OpenSSL wrote, and presents those that load to a server.
func TestSSLBlock(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	testenv.Need(t, "openssl")
	s := &oddSite{T: t, dir: t.TempDir()}
	const out = " -passout pass:s3cr3t -out "
	s.openssl("req -x509 -newkey rsa:2048 -nodes -subj /CN=rsa -keyout rsa.key -out rsa.crt")
	s.openssl("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ec -keyout ec.key -out ec.crt")
	s.openssl("req -x509 -key ec.key -set_serial -5 -subj /CN=negative -out negative.crt")
	s.openssl("rsa -in rsa.key -traditional -aes256" + out + "legacy-aes.key")
	s.openssl("rsa -in rsa.key -traditional -des3" + out + "legacy-des.key")
	s.openssl("ec -in ec.key -aes128" + out + "legacy-ec.key")
	s.openssl("pkcs8 -topk8 -in rsa.key" + out + "pkcs8.key")
	s.openssl("pkcs8 -topk8 -in rsa.key -v2 des3 -v2prf hmacWithSHA1" + out + "pkcs8-des.key")
	s.openssl("pkcs8 -topk8 -in ec.key -scrypt" + out + "scrypt.key")
	s.openssl("pkcs8 -topk8 -in ec.key -v1 PBE-SHA1-3DES" + out + "pbes1.key")
	if err := syscall.Mkfifo(filepath.Join(s.dir, "fifo"), 0o600); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(s.dir, "ec.crt"), filepath.Join(s.dir, "ec.key"))
	if err != nil {
		t.Fatal(err)
	}
	at := serveTCP(t, "127.0.0.1:0", func(tcp *net.TCPConn) {
		conn := tls.Server(tcp, &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert})
		readRequest(conn)
		play(conn, tcp, []string{statusOK + "\r\n"})
	})
	const wrong = "k:4: error: the password does not decrypt the key in "
	for _, c := range []struct{ cert, key, password, want string }{
		{"rsa.crt", "rsa.key", "", ""},
		{"rsa.crt", "rsa.key", "unneeded", ""},
		{"rsa.crt", "legacy-aes.key", "s3cr3t", ""},
		{"rsa.crt", "legacy-des.key", "s3cr3t", ""},
		{"ec.crt", "legacy-ec.key", "s3cr3t", ""},
		{"rsa.crt", "pkcs8.key", "s3cr3t", ""},
		{"rsa.crt", "pkcs8-des.key", "s3cr3t", ""},
		{"ec.crt", "scrypt.key", "s3cr3t", ""},
		{"rsa.crt", "legacy-aes.key", "t0ps3cr3t", wrong + "legacy-aes.key"},
		{"rsa.crt", "pkcs8.key", "t0ps3cr3t", wrong + "pkcs8.key"},
		{"rsa.crt", "pkcs8.key", "", "k:3: error: the key in pkcs8.key is encrypted"},
		{"ec.crt", "pbes1.key", "s3cr3t", "k:3: error: cannot decrypt the key in pbes1.key: pkcs8: only PBES2 supported"},
		{"rsa.crt", "ec.key", "", "k:3: error: the key in ec.key does not belong to the certificate in rsa.crt"},
		{"rsa.crt", "rsa.crt", "", "k:3: error: rsa.crt contains no PEM private key"},
		{"rsa.key", "rsa.key", "", "k:2: error: rsa.key contains no PEM certificate"},
		{"rsa.crt", "absent", "", "k:3: warning: cannot read the SSL key: open absent: no such file or directory"},
		{"fifo", "rsa.key", "", "k:2: warning: cannot read the SSL certificate: fifo must be a regular file no " +
			"larger than 4 MiB"},
	} {
		text := fmt.Sprintf("SSL {\ncertificate %s/%s\nkey %[1]s/%[3]s\n", s.dir, c.cert, c.key)
		if c.password != "" {
			text += "password " + c.password + "\n"
		}
		cfg, _ := config.Parse("k", config.Files{"k": text + "}\n"}, config.Options{})
		got := ""
		for _, d := range probe.JudgeSSL(cfg.SSL) {
			got += fmt.Sprintf("%s:%d: %s: %s", d.File, d.Line, d.Severity, strings.ReplaceAll(d.Message, s.dir+"/", ""))
		}
		k := check(t, at, "SSL_GET {\nurl {\npath /\n}\n}")
		k.HTTP.TLS = cfg.SSL
		if r := attempt(t, k); got != c.want || r.OK != (c.want == "") || strings.Contains(r.Detail, "s3cr3t") {
			t.Errorf("%v: found %q; the check says %+v", c, got, r)
		}
	}

	// Health checks accept more than crypto/tls does by default, but nothing else in the process does.
	pem, err := os.ReadFile(filepath.Join(s.dir, "negative.crt"))
	if err != nil {
		t.Fatal(err)
	}
	if x509.NewCertPool().AppendCertsFromPEM(pem) {
		t.Error("crypto/x509 accepts a negative serial number: has a GODEBUG setting been added?")
	}
}
