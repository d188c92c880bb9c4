package httpserver

import (
	"bytes"
	"encoding/json"
	"hash"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
)

// Limits on the request data in an audit event.
const (
	maxAuditBody   = 64 << 10 // maximum size of a body to parse
	maxAuditJSON   = 16 << 10 // maximum size of the redacted body
	maxAuditParams = 32
	maxParamName   = 32 // bytes, of an unknown parameter
)

// auditedParams are query parameters with non-secret values.
var auditedParams = wordSet(`acquire after ap by destination source source-type authmethod authmethod-ns cached cas connect
	consistent dc dry-run enable expanded
	filter flags force format hash health id index keys limit local-only loglevel logjson merge-central-config name namespace near
	node node-meta ns partition passing pem policy pretty prune raw recurse relay-factor release replace-existing-checks role seconds
	redact separator servicename stale status tag type verify wait wan`)

// namedByID are the auditedParams with IDs of sessions, tokens, policies and similar objects. In other parameters a UUID
// could be a secret.
var namedByID = wordSet("acquire after id policy release role")

// auditedKeys are the lower-case keys of bodies with non-secret values. All other strings are hashed, so a new key is
// safe by default. A key with a dot counts only in the object before it, or at the top.
var auditedKeys = wordSet(`accessorid action address authmethod authmethodnamespace behavior bindname bindtype boundiamprincipalarns
	checkid clientcerturi createdat datacenter datacenters description destinationname destinationns destinationpartition displayname entitytags
	expirationtime expirationttl iamentitytags id intermediatecertttl
	interval kind kv.key leafcertttl lockdelay maxtokenttl method mode name namespace node nodeid nodename partition peername policyid protocol provider resource
	rootcertttl rules selector segment service
	serviceid servicename sourcename sourcens sourcepartition sourcetype status tags target templateid templatename timeout tokenlocality ttl type
	peer phase samenessgroup sourcepeer sourcesamenessgroup updatedat verb
	.duration .reason .for entry.for abandonedcalls expectedstatuses failedstatuses learnedfindings slowafter`)

// auditedCASettings are like auditedKeys, with the enclosing key and without underscores, which the mesh CA ignores.
var auditedCASettings = wordSet(`authmethod.mountpath config.existingarn config.intermediatecertttl config.intermediatepkinamespace
	config.intermediatepkipath config.keyid config.leafcertttl config.privatekeytype config.rootcertttl config.rootpkinamespace
	config.rootpkipath config.tlsservername params.region params.role`)

// The first group of these expressions may contain credentials. A URL parser would miss those of invalid URLs.
var (
	urlUserInfo     = regexp.MustCompile(`://([^\s"]+)@`)
	urlQuery        = regexp.MustCompile(`://[^\s"?]*\?([^\s"]+)`)
	addressUserInfo = regexp.MustCompile(`(?s)^(?:\w+://)?(.+)@`)
)

// freeKeys are the keys of objects with free-form content. None of their values are shown.
var freeKeys = wordSet(`header meta nodemeta opaqueconfig`)

func wordSet(words string) map[string]bool {
	set := map[string]bool{}
	for _, word := range strings.Fields(words) {
		set[word] = true
	}
	return set
}

// redactor replaces possible secrets in audit events by their hash.
type redactor struct {
	hash  func(string) string
	token logging.Secret // token of the request, removed wherever it occurs
}

// text returns text without the request's token, and without credentials in URLs.
func (s redactor) text(text string) string { return s.without(urlUserInfo, text) }

// without is text with an expression for users and passwords.
func (s redactor) without(userInfo *regexp.Regexp, text string) string {
	text = audit.HashSecret(text, s.token, s.hash)
	if !strings.ContainsAny(text, "@?") {
		return text
	}
	for _, pattern := range []*regexp.Regexp{userInfo, urlQuery} {
		text = pattern.ReplaceAllStringFunc(text, func(match string) string {
			group := pattern.FindStringSubmatchIndex(match)[2:]
			return match[:group[0]] + s.hash(match[group[0]:group[1]]) + match[group[1]:]
		})
	}
	return text
}

// path returns the path of an unknown route with UUIDs hashed, since they could be secrets.
func (s redactor) path(path string) string {
	parts := strings.Split(path, "/")
	for i, part := range parts {
		if uuid.Valid(part) {
			parts[i] = s.hash(part)
		}
	}
	return strings.Join(parts, "/")
}

// query returns the redacted query parameters. Invalid parts are omitted.
func (s redactor) query(raw string) map[string][]string {
	if raw == "" {
		return nil
	}
	values, _ := url.ParseQuery(raw)
	shown := make(map[string][]string, len(values))
	for name, list := range values {
		if len(shown) == maxAuditParams {
			break
		}
		name, known := s.param(name)
		if len(list) > maxAuditParams {
			list = list[:maxAuditParams]
		}
		for _, v := range list {
			switch {
			case strings.EqualFold(name, "token"):
				v = logging.Hidden
			case !known && v != "":
				v = s.hash(v)
			case !namedByID[name]:
				v = anyUUID.ReplaceAllStringFunc(v, s.hash)
			}
			shown[name] = append(shown[name], s.text(v))
		}
	}
	return shown
}

// param returns the name to show for a parameter, and whether its value can be shown.
func (s redactor) param(name string) (shown string, known bool) {
	if auditedParams[name] {
		return name, true
	}
	if len(name) > maxParamName || uuid.Valid(name) {
		return s.hash(name), false
	}
	return s.text(name), false
}

// proxyHeaders are the request headers in audit events.
var proxyHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}

func (s redactor) headers(h http.Header) http.Header {
	var shown http.Header
	for _, name := range proxyHeaders {
		for i, v := range h.Values(name) {
			if shown == nil {
				shown = http.Header{}
			}
			if i < maxAuditParams {
				shown.Add(name, s.text(v))
			}
		}
	}
	return shown
}

// auditBody records the beginning and the hash of a body while it is read. It is nil if the body is not audited.
type auditBody struct {
	io.ReadCloser
	closed  bool // user data: only hash and size are recorded
	entries bool // a transaction of config entries, whose names are recorded at any size
	keys    bool // a transaction, whose written keys are recorded at any size
	grants  bool // an auth method, whose grants are recorded at any size

	mu   sync.Mutex // guards the following fields: a forwarded body is read in another goroutine
	sum  hash.Hash
	head []byte
	size int64
	log  *audit.Log
}

func newAuditBody(r *http.Request, row *Route, log *audit.Log) *auditBody {
	if r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0 || row == nil || row.options&LongBody != 0 {
		return nil
	}
	return &auditBody{ReadCloser: r.Body, closed: row.options&(KVBody|EventBody) != 0, entries: row.options&EntriesBody != 0,
		keys: row.options&TxnBody != 0, grants: strings.HasPrefix(row.Path, "/v1/acl/auth-method"), sum: log.NewHash(), log: log}
}

// request returns r with the recorded body.
func (b *auditBody) request(r *http.Request) *http.Request {
	if b == nil {
		return r
	}
	out := *r
	out.Body = b
	return &out
}

// Read implements io.Reader.
func (b *auditBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.size += int64(n)
	b.sum.Write(p[:n])
	limit := maxAuditBody
	if b.entries || b.keys || b.grants {
		limit = maxEntriesBody
	}
	if keep := min(n, limit+1-len(b.head)); keep > 0 {
		b.head = append(b.head, p[:keep]...)
	}
	return n, err
}

// describe returns the body for an audit event as JSON: the content without secrets, or the hash and size if the body
// is not a small JSON object. It returns nil without a body.
func (b *auditBody) describe(s redactor) []byte {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.size == 0 {
		return nil
	}
	start := bytes.TrimSpace(b.head)
	structured := !b.closed && len(start) > 0 && (start[0] == '{' || start[0] == '[')
	if structured && len(b.head) <= maxAuditBody {
		var content any
		if json.Unmarshal(b.head, &content) == nil {
			if shown, err := json.Marshal(s.value("", "", content)); err == nil && len(shown) <= maxAuditJSON {
				return shown
			}
		}
	}
	names := ""
	switch {
	case b.entries:
		names = s.entryNames(b.head)
	case b.keys:
		names = s.keyNames(b.head)
	case b.grants:
		names = s.grantLines(b.head)
	}
	return []byte(`{"hash":"` + b.log.SumHash(b.sum) + `","bytes":` + strconv.FormatInt(b.size, 10) + names + `}`)
}

// value returns v with possible secrets hashed. key is the key of v, and parent the key of the enclosing object.
func (s redactor) value(parent, key string, v any) any {
	if grantKeys[parent+"."+key] {
		return s.grants(v)
	}
	switch v := v.(type) {
	case map[string]any:
		shown := make(map[string]any, len(v))
		for name, inner := range v {
			if freeKeys[parent] || freeKeys[key] {
				name = s.text(name)
				shown[name] = s.value("meta", "", inner)
				continue
			}
			shown[s.text(name)] = s.value(key, strings.ToLower(name), inner)
		}
		return shown
	case []any:
		for i := range v {
			v[i] = s.value(parent, key, v[i])
		}
		return v
	case string:
		path := parent + "." + key
		known := auditedKeys[key] || auditedKeys[path] || auditedCASettings[strings.ReplaceAll(path, "_", "")]
		switch {
		case v != "" && (freeKeys[parent] || !known):
			return s.hash(v)
		case key == "address":
			return s.without(addressUserInfo, v)
		}
		return s.text(v)
	}
	return v
}
