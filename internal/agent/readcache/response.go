package readcache

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"strconv"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/limit"
)

// response is a successful response of a server. It is immutable.
type response struct {
	header     http.Header
	body       []byte // compressed if the header has a Content-Encoding
	index      uint64 // 0 without
	authorizer string // acl.Authorizer.Key of the permissions behind it, "" if unknown
}

// ownHeaders are set anew for each response to a client.
var ownHeaders = []string{"Age", "Connection", "Content-Length", "Date", "Transfer-Encoding", "X-Cache", serverport.AuthorizerHeader, serverport.NotAppliedHeader}

// readResponse reads the response of a server. It returns nil if the response is too long; then res can still be read.
func readResponse(res *http.Response) (*response, error) {
	body, err := io.ReadAll(io.LimitReader(res.Body, maxBody+1))
	if err != nil {
		_ = res.Body.Close()
		return nil, err
	}
	if len(body) > maxBody {
		res.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(body), res.Body), res.Body}
		return nil, nil
	}
	_ = res.Body.Close()
	res.Body = io.NopCloser(bytes.NewReader(body))
	v := &response{header: res.Header.Clone(), body: bytes.Clone(body), authorizer: res.Header.Get(serverport.AuthorizerHeader)}
	v.index, _ = strconv.ParseUint(res.Header.Get("X-Consul-Index"), 10, 64)
	for _, name := range ownHeaders {
		v.header.Del(name)
	}
	return v, nil
}

// equal reports whether both responses are the same to a client. Restored servers can have other data with the same
// index.
func (v *response) equal(other *response) bool {
	return v.index == other.index && bytes.Equal(v.body, other.body)
}

// write sends the response to the client.
func (v *response) write(w http.ResponseWriter, r *httpserver.Request) error {
	h := w.Header()
	for name, values := range v.header {
		h[name] = append([]string(nil), values...)
	}
	limit.StartResponse(w)
	h.Set("Content-Length", strconv.Itoa(len(v.body)))
	text, err := decode(h, bytes.NewReader(v.body), r)
	if err != nil {
		return err
	}
	_, _ = io.Copy(w, text)
	return nil
}

// decode returns the body of a response with the headers h for the client, which may not accept gzip.
func decode(h http.Header, body io.Reader, r *httpserver.Request) (io.Reader, error) {
	if h.Get("Content-Encoding") != "gzip" || httpserver.AcceptsGzip(r.Header) {
		return body, nil
	}
	h.Del("Content-Encoding")
	h.Del("Content-Length")
	return gzip.NewReader(body)
}
