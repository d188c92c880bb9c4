package httpserver

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/uuid"
)

// withBodyHint adds the likely mistake to the error about a body that is not JSON. Clients know the text before it.
func withBodyHint(body []byte, err error) error {
	if err == nil {
		return nil
	}
	start := bytes.TrimSpace(body)
	switch _, syntax := errors.AsType[*json.SyntaxError](err); {
	case len(start) == 0 && errors.Is(err, io.EOF):
		return fmt.Errorf("%w: the request needs a body in JSON", err)
	case !syntax:
		return err
	case bytes.HasPrefix(start, []byte("{")), bytes.HasPrefix(start, []byte("[")):
		return strict.WithPosition(body, err)
	}
	return fmt.Errorf("%w: the body must be JSON, not HCL, YAML or a form; curl sends a file with --data @FILE", err)
}

// tokenHeaders are the headers in which other APIs expect a token, and misspellings of X-Consul-Token.
var tokenHeaders = []string{"Authorization", "Consul-Token", "Token", "X-Api-Key", "X-Auth-Token", "X-Lictor-Token", "X-Vault-Token"}

// unknownStatus matches a filter that compares the status of a check with a word of ECS or of a load balancer, or in upper case.
var unknownStatus = regexp.MustCompile(`(?:^|[\s(]|Checks\.)Status\s*[!=]=\s*["\x60]?` +
	`(?:[A-Z]\w*|(?:un)?healthy|ok|up|down|running|pass|warn|fail\w*)\b`)

// warnOfMistakes adds warnings about the mistakes that make a response empty instead of an error.
func (r *Request) warnOfMistakes() {
	if text := r.Query.Get("filter"); text != "" && hasChecks(r.URL.Path) && unknownStatus.MatchString(text) {
		r.Warn([]string{"the filter has an unknown Status: a check is passing, warning or critical"})
	}
	if r.OwnToken() != "" {
		return
	}
	if name := misplacedToken(r.Header); name != "" {
		r.Warn([]string{"the token in " + name + " was ignored: send X-Consul-Token: TOKEN, or Authorization: Bearer TOKEN"})
	}
}

func hasChecks(route string) bool {
	return strings.HasPrefix(route, "/v1/health/") || route == "/v1/agent/checks"
}

// misplacedToken returns the name of a header that ends with a UUID; "" for none.
func misplacedToken(header http.Header) string {
	for _, name := range tokenHeaders {
		if value := header.Get(name); uuid.Valid(value[strings.LastIndexAny(value, " :=")+1:]) {
			return name
		}
	}
	return ""
}

// maxMisspelledPath limits the work for the unknown paths of unauthenticated clients, in bytes.
const maxMisspelledPath = 64

// similarRoute returns the path of the route that is most similar to an unknown path below /v1/; "" for none.
func similarRoute(rows []Route, unknown string) string {
	unknown, ok := strings.CutPrefix(unknown, "/v1/")
	if !ok || unknown == "" || len(unknown) > maxMisspelledPath {
		return ""
	}
	subject, _, _ := strings.Cut(unknown, "/")
	var examples, paths []string
	for i := range rows {
		example, _, hasParameter := strings.Cut(strings.TrimPrefix(rows[i].Path, "/v1/"), "{")
		if strings.HasSuffix(example, "/"+unknown) && !hasParameter && !strings.HasPrefix(example, "internal/") {
			return rows[i].Path
		}
		if !strings.HasPrefix(example, subject[:min(len(subject), 2)]) {
			continue
		}
		if hasParameter && strings.Count(unknown, "/") >= strings.Count(example, "/") {
			example += path.Base(unknown)
		}
		examples, paths = append(examples, example), append(paths, rows[i].Path)
	}
	if i := slices.Index(examples, strict.Nearest(unknown, examples...)); i >= 0 {
		return paths[i]
	}
	return ""
}
