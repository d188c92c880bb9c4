//go:build ci || release

package reference

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/localserver"
)

// fieldTable sends each field of a request body to a server, with the value null, which changes nothing. Unknown fields
// are errors that name them.
func fieldTable(t *testing.T) *table {
	t.Helper()
	fields := newTable("field")
	server := localserver.Start(t)
	roots := x509.NewCertPool()
	if text, err := os.ReadFile(server.Files.CA); err != nil || !roots.AppendCertsFromPEM(text) {
		t.Fatal(err)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	defer client.CloseIdleConnections()
	send := func(route, field string) string {
		method, path, _ := strings.Cut(route, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, server.URL()+"/v1"+path, strings.NewReader(`{"`+field+`": null}`))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Consul-Token", localserver.Management)
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	for _, line := range lines(t, "fields.txt") {
		route := line[0]
		unknown := send(route, "Unknown")
		if !strings.Contains(unknown, "Unknown") {
			t.Errorf("%s accepts any field: %s", route, unknown)
		}
		for name := range strings.FieldsSeq(line[1]) {
			fields.add(route+" "+name, send(route, name) != strings.ReplaceAll(unknown, "Unknown", name))
		}
	}
	return fields
}
