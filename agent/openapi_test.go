package agent

import (
	"bytes"
	"encoding"
	"encoding/json"
	stdflag "flag"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3gen"

	"quorate/agent/enroll"
	"quorate/agent/internal/traffic"
	"quorate/agent/messenger"
	"quorate/agent/push"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/rules/finishing"
	"quorate/node"
	"quorate/node/doctor"
	"quorate/node/host/evidence"
	"quorate/node/host/supervisor"
)

// operation is what a request reads and answers.
type operation struct {
	summary  string
	query    string // names of parameters
	in, out  any    // JSON; nil: none
	stream   any    // answered piece by piece, as kind
	kind     string
	try      string // a body that is answered here
	unserved bool   // no worker of these tests answers it
}

const (
	lines = "application/x-ndjson"
	sse   = "text/event-stream"
)

var operations = map[string]operation{
	"GET /api/v1/node": {summary: "status of one director; works without cluster quorum. With examine, it first runs its host checks",
		query: "examine", out: api.NodeStatus{}},
	"GET /api/v1/status": {summary: "cluster status, as shown by clusterctl status",
		out: health.Status{}},
	"GET /api/v1/me": {summary: "the caller's identity and role", out: api.Me{}},
	"POST /api/v1/links": {summary: "creates a dashboard login link", in: api.LinkRequest{},
		out: api.Link{}, try: `{"role":"viewer"}`},
	"GET /api/v1/services": {summary: "virtual and real servers of all directors",
		query: "match after down node without", out: api.Services{}, unserved: true},
	"GET /api/v1/node/services": {summary: "virtual and real servers of one director", query: "match after down",
		out: node.ServicePage{}, unserved: true},
	"GET /api/v1/conns": {summary: "IPVS connections on all directors",
		query: "any client virtual server state most node synced", out: api.Conns{}, unserved: true},
	"GET /api/v1/node/conns": {summary: "IPVS connections on one director",
		query: "any client virtual server state most node active_on synced", out: supervisor.Conns{}, unserved: true},
	"GET /api/v1/flows":      {summary: "connection sync state of all directors", query: "measure", out: api.Sync{}},
	"GET /api/v1/node/flows": {summary: "connection sync state of one director", out: api.Flows{}},
	"GET /api/v1/node/source-nat": {summary: "virtual servers whose connections one director rewrites with source NAT",
		out: []api.SourceNAT{}, unserved: true},
	"GET /api/v1/node/program-conns": {summary: "TCP connections that one director's programs have on the VIPs",
		out: []finishing.Count{}, unserved: true},
	"GET /api/v1/debug": {summary: "kernel state, logs and processes of one director's host, without secrets",
		query: "node since", out: []evidence.Piece{}, unserved: true},
	"GET /api/v1/node/debug": {summary: "debug data of the director that handles the request",
		query: "since", out: []evidence.Piece{}, unserved: true},
	"GET /api/v1/doctor": {summary: "doctor findings for all directors, or for the one named by the node parameter",
		query: "node", out: api.Examinations{}},
	"GET /api/v1/node/doctor": {summary: "doctor findings for the director that handles the request",
		out: doctor.Report{}, unserved: true},
	"GET /metrics": {summary: "Prometheus metrics of one director",
		query: "compat servers", kind: "text/plain"},
	"GET /metrics/{file}": {summary: "Prometheus targets: directors.json has the addresses, directors.pem the keys",
		kind: "text/plain"},
	"GET /api/v1/generations": {summary: "pushed generations, newest first",
		out: []api.GenerationInfo{}},
	"GET /api/v1/history": {summary: "retention settings for the configuration history", out: cluster.Keep{}},
	"POST /api/v1/history": {summary: "changes the retention settings for the configuration history", in: cluster.Keep{}, out: cluster.Keep{},
		try: `{"generations":30,"days":7}`},
	"GET /api/v1/generations/{n}": {summary: "one generation and its files; n is a generation number or the word active",
		out: api.Generation{}},
	"GET /api/v1/entries": {summary: "event journal of one director; with the after parameter, waits for new entries", query: "since after", out: []node.Entry{}},
	"GET /api/v1/events": {summary: "event journals of all directors; watch=true streams new events",
		query: "since watch", out: api.Events{}, stream: api.News{}, kind: sse},
	"GET /api/v1/audit": {summary: "audit log of all directors",
		query: "since", out: api.Events{}},
	"GET /api/v1/node/audit": {summary: "audit log of one director",
		query: "since", out: []node.Entry{}},
	"GET /api/v1/openapi.json": {summary: "this OpenAPI document", out: map[string]any{}},
	"POST /api/v1/join": {summary: "joins a host to the cluster with a join token", in: enroll.Request{},
		out: enroll.Admission{}},
	"POST /api/v1/key": {summary: "replaces the caller's key", in: api.RekeyRequest{},
		out: api.User{}},
	"POST /api/v1/push": {summary: "pushes a configuration and streams its progress; the last event reports success or failure", in: api.PushRequest{}, stream: api.PushEvent{}, kind: lines},
	"POST /api/v1/confirm": {summary: "confirms a provisional push", in: api.ConfirmRequest{},
		out: api.ConfirmRequest{}},
	"POST /api/v1/notify/test": {summary: "sends a test message to all recipients",
		out: api.NotifyTest{}, unserved: true},
	"POST /api/v1/real-servers/add": {summary: "adds a real server to the configuration",
		in: api.RealServerRequest{}, out: api.RealServerResult{}},
	"POST /api/v1/real-servers/remove": {summary: "removes a real server from the configuration",
		in: api.RealServerRequest{}, out: api.RealServerResult{}},
	"POST /api/v1/orders": {summary: "sets or clears an override for a real server", in: node.ServerOrder{},
		out: []string{}},
	"GET /api/v1/traffic": {summary: "traffic of virtual servers in the last hour", query: "service",
		out: api.TrafficHistory{}},
	"GET /api/v1/node/traffic": {summary: "traffic samples, for directors only", query: "after", out: traffic.Batch{}},
	"GET /api/v1/local":        {summary: "the changes that apply to this director only", out: api.Local{}},
	"POST /api/v1/local/config": {summary: "applies a configuration on this director only; works without cluster quorum",
		in: api.LocalPushRequest{}, out: api.LocalPushResult{}},
	"POST /api/v1/local/adopt": {summary: "makes this director's local overrides cluster-wide", query: "only",
		out: api.Local{}},
	"DELETE /api/v1/local": {summary: "discards this director's local changes", query: "only", out: api.Local{}},
	"POST /api/v1/moves": {summary: "drains a director, fails over a VIP, or undoes either",
		in: api.MoveRequest{}, out: api.MoveAnswer{}, try: `{"node":"d1","force":true}`},
	"GET /api/v1/variables": {summary: "the variables that scripts share; needs cluster quorum", out: api.Variables{}},
	"POST /api/v1/variables": {summary: "sets or deletes a variable, optionally only if it has a given value",
		in: api.VariableRequest{}, out: api.Variables{}, try: `{"name":"a","value":"b","if":""}`},
	"GET /api/v1/tokens": {summary: "join tokens", out: []api.TokenRecord{}},
	"POST /api/v1/tokens": {summary: "creates a join token", in: api.TokenRequest{},
		out: api.CreatedToken{}, try: `{"ttl_ns":3600000000000}`},
	"DELETE /api/v1/tokens/{hash}": {summary: "revokes a join token; a prefix of the hash is enough",
		out: map[string]string{}},
	"GET /api/v1/users": {summary: "lists the users", out: []api.User{}},
	"POST /api/v1/users": {summary: "adds a user with a role", in: api.UserRequest{},
		out: api.User{}},
	"DELETE /api/v1/users/{name}":   {summary: "removes a user", out: api.User{}},
	"DELETE /api/v1/members/{name}": {summary: "removes a director", out: cluster.Member{}},
	"POST /api/v1/members/{name}/address": {summary: "changes a director's address",
		in: api.AddressRequest{}, out: api.AddressResult{}},
	"POST /api/v1/members/{name}/key": {summary: "replaces a director's key", out: api.RekeyResult{}},
	"GET /api/v1/snapshot": {summary: "snapshot of the store, for backups",
		kind: lines},
	"POST /api/v1/recover": {summary: "makes a director the only member after the others were lost; control socket only", in: api.RecoverRequest{}, out: api.RecoverResult{}},
	"POST /api/v1/store":   {summary: "migrates the cluster to another store: etcd or the built-in raft store", in: MigrateRequest{}, out: MigrateResult{}},
	"GET /api/v1/node/witness": {summary: "peer confirmation: whether this director receives adverts from the VIP owners; for directors only",
		query: "of", out: []node.PeerReply{}, unserved: true},
	"GET /api/v1/node/flush": {summary: "waits until this director's connections are in the shared table; for directors only",
		out: api.Flows{}},
	"GET /api/v1/store": {summary: "which store the cluster uses, for directors only",
		query: "content", out: StoreAnswer{}, unserved: true},
	"POST /api/v1/check": {summary: "validates a configuration on one director",
		in: api.CheckRequest{}, out: api.CheckResult{}, try: `{"main":"a","files":{"a":""}}`},
	"POST /api/v1/withdraw": {summary: "withdraws a validated configuration that will not be pushed",
		in: push.WithdrawRequest{}, out: map[string]any{}, try: `{}`},
	"POST /api/v1/deliver": {summary: "relays a notification that another director cannot deliver",
		in: messenger.Letter{}, out: api.Delivery{}, try: `{"to":"slack x"}`},
}

// TestOpenAPI holds the description of the API to the routes and to what their handlers read and
// answer. go test ./agent -run TestOpenAPI -rewrite writes it anew.
func TestOpenAPI(t *testing.T) {
	t.Parallel()
	want := describe(t)
	if f := stdflag.Lookup("rewrite"); f != nil && f.Value.String() == "true" {
		if err := os.WriteFile("openapi.json", want, 0o644); err != nil {
			t.Fatal(err)
		}
		openAPI = want
	}
	if !bytes.Equal(openAPI, want) {
		t.Error("openapi.json is not what the routes and types say: go test ./agent -run TestOpenAPI -rewrite")
	}
	_, ms := testCluster(t, 1)
	if _, _, err := ms[0].push(t, request("a", "10.0.0.100")); err != nil {
		t.Fatal(err)
	}
	for pattern, o := range operations {
		method, path, _ := strings.Cut(strings.NewReplacer("{n}", "active", "{name}", "d1").Replace(pattern), " ")
		if o.in != nil {
			// A text is no object: the error names the type that the handler reads.
			var b json.RawMessage
			err := ms[0].Call(t.Context(), method, path, json.RawMessage(`"x"`), &b)
			if err == nil || !strings.Contains(err.Error(), "Go value of type "+
				reflect.TypeOf(o.in).String()) {
				t.Errorf("%s does not read a %T: %v", pattern, o.in, err)
			}
		}
		if o.out == nil || o.unserved || method == http.MethodDelete || method == http.MethodPost &&
			o.try == "" {
			continue
		}
		var b json.RawMessage
		var body any
		if o.try != "" {
			body = json.RawMessage(o.try)
		}
		if err := ms[0].Call(t.Context(), method, path, body, &b); err != nil {
			t.Errorf("%s: %v", pattern, err)
			continue
		}
		d := json.NewDecoder(bytes.NewReader(b))
		d.DisallowUnknownFields()
		if err := d.Decode(reflect.New(reflect.TypeOf(o.out)).Interface()); err != nil {
			t.Errorf("%s does not answer a %T: %v", pattern, o.out, err)
		}
	}
}

// describe makes the document out of the routes and the table above.
func describe(t *testing.T) []byte {
	doc := &openapi3.T{OpenAPI: "3.0.3", Paths: openapi3.NewPaths(),
		Info: &openapi3.Info{Title: "quorate", Version: "v1",
			Description: "The API that clusterctl uses to talk to clusterd. On a director, connect to /run/quorate/ctl.sock. From another host, connect to the cluster port over TLS and authenticate with the key of a clusterctl context. New releases add fields but never remove them. A failed request returns a status other than 200 and an Error object."},
		Components: &openapi3.Components{Schemas: openapi3.Schemas{}}}
	gen := openapi3gen.NewGenerator(openapi3gen.SchemaCustomizer(asText),
		openapi3gen.CreateComponentSchemas(openapi3gen.ExportComponentSchemasOptions{ExportComponentSchemas: true,
			ExportTopLevelSchema: true}),
		openapi3gen.CreateTypeNameGenerator(schemaName))
	content := func(kind string, v any) openapi3.Content {
		if v == nil {
			return openapi3.Content{kind: &openapi3.MediaType{}}
		}
		ref, err := gen.NewSchemaRefForValue(v, doc.Components.Schemas)
		if err != nil {
			t.Fatalf("%T: %v", v, err)
		}
		return openapi3.Content{kind: &openapi3.MediaType{Schema: ref}}
	}
	failed := openapi3.NewResponse().WithDescription("the error and a suggested fix").
		WithContent(content("application/json", api.Error{}))
	for _, q := range (&Server{}).routes() {
		method, path, ok := strings.Cut(q.Pattern, " ")
		o, known := operations[q.Pattern]
		switch {
		case !ok:
			continue
		case !known:
			t.Errorf("%s is not described in operations, above", q.Pattern)
			continue
		}
		op := openapi3.NewOperation()
		op.Summary, op.OperationID = o.summary,
			strings.Trim(strings.NewReplacer("/api/v1/", "-", "/", "-", "{", "", "}", "",
				".json", "").Replace(strings.ToLower(method)+path), "-")
		op.Extensions = map[string]any{"x-role": q.Needs}
		for name := range strings.FieldsSeq(o.query) {
			op.AddParameter(openapi3.NewQueryParameter(name).WithSchema(openapi3.NewStringSchema()))
		}
		for part := range strings.SplitSeq(path, "/") {
			if name, is := strings.CutPrefix(part, "{"); is {
				op.AddParameter(openapi3.NewPathParameter(strings.TrimSuffix(name,
					"}")).WithSchema(openapi3.NewStringSchema()))
			}
		}
		if o.in != nil {
			op.RequestBody = &openapi3.RequestBodyRef{Value: openapi3.NewRequestBody().WithRequired(true).
				WithContent(content("application/json", o.in))}
		}
		answer := openapi3.Content{}
		if o.out != nil {
			answer = content("application/json", o.out)
		}
		if o.kind != "" {
			answer[o.kind] = content(o.kind, o.stream)[o.kind]
		}
		op.AddResponse(http.StatusOK, openapi3.NewResponse().WithDescription("success").WithContent(answer))
		op.Responses.Set("default", &openapi3.ResponseRef{Value: failed})
		op.Responses.Delete("")
		doc.AddOperation(path, method, op)
	}
	for of := range gen.Types { // the generator does not say what these refer to
		if of.Kind() == reflect.Struct && isText(of) {
			doc.Components.Schemas[schemaName(of)] = openapi3.NewSchemaRef("", openapi3.NewStringSchema())
		}
	}
	text, err := json.MarshalIndent(doc, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	read, err := openapi3.NewLoader().LoadFromData(text)
	if err == nil {
		err = read.Validate(t.Context())
	}
	if err != nil {
		t.Errorf("the description is none of OpenAPI 3: %v", err)
	}
	return append(text, '\n')
}

// isText says whether a type writes itself as a text.
func isText(t reflect.Type) bool {
	return t != reflect.TypeFor[time.Time]() && t.Kind() != reflect.Pointer &&
		t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func asText(_ string, t reflect.Type, _ reflect.StructTag, s *openapi3.Schema) error {
	if t == reflect.TypeFor[time.Duration]() {
		s.Description = "nanoseconds"
	}
	if isText(t) {
		*s = *openapi3.NewStringSchema()
	}
	return nil
}

// renamedSchemas has the published names of types that cannot be matched by their own name.
var renamedSchemas = map[string]string{
	"control.Conns":        "supervisor.Conns",
	"control.Piece":        "evidence.Piece",
	"event.ARPObservation": "node.Sighting",
	"event.PeerReply":      "node.Testimony",
	"event.Tenure":         "node.Reign",
}

// schemaName names the schema of a type. Generated clients depend on these names, so a type that
// has moved to an internal package keeps the name under which it was published.
func schemaName(t reflect.Type) string {
	name := strings.Replace(strings.TrimPrefix(t.String(), "struct "), "health.", "api.", 1)
	if published, ok := renamedSchemas[name]; ok {
		return published
	}
	if strings.Contains(t.PkgPath(), "/internal/") {
		owner, _, _ := strings.Cut(t.PkgPath(), "/internal/")
		return filepath.Base(owner) + "." + t.Name()
	}
	return name
}
