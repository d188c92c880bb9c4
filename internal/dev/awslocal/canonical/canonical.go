// Package canonical creates the canonical requests of AWS Signature Version 4.
package canonical

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Request returns the canonical request, and false if a signed header is missing.
func Request(r *http.Request, signed []string, bodyHash string) (string, bool) {
	var b strings.Builder
	b.WriteString(r.Method + "\n" + Path(r.URL) + "\n" + Query(r.URL.Query()) + "\n")
	for _, name := range signed {
		values := r.Header.Values(name)
		switch {
		case name == "host":
			values = []string{r.Host}
		case name == "content-length" && r.ContentLength >= 0:
			values = []string{strconv.FormatInt(r.ContentLength, 10)}
		}
		if len(values) == 0 {
			return "", false
		}
		b.WriteString(name + ":")
		for i, v := range values {
			if i > 0 {
				b.WriteByte(',')
			}
			b.WriteString(strings.Join(strings.FieldsFunc(v, func(r rune) bool { return r == ' ' }), " "))
		}
		b.WriteByte('\n')
	}
	b.WriteString("\n" + strings.Join(signed, ";") + "\n" + bodyHash)
	return b.String(), true
}

// Path returns the normalized path, encoded twice as for all services except S3.
func Path(u *url.URL) string {
	p := u.EscapedPath()
	clean := path.Clean("/" + p)
	if strings.HasSuffix(p, "/") && clean != "/" {
		clean += "/"
	}
	return strings.ReplaceAll(Encode(clean), "%2F", "/")
}

// Query returns the query sorted by encoded name. Names must be unique.
func Query(query url.Values) string {
	encoded := make(map[string]string, len(query))
	for key := range query {
		encoded[Encode(key)] = Encode(query.Get(key))
	}
	pairs := slices.Sorted(maps.Keys(encoded))
	for i, key := range pairs {
		pairs[i] = key + "=" + encoded[key]
	}
	return strings.Join(pairs, "&")
}

// Encode percent-encodes all characters except the unreserved ones of RFC 3986.
func Encode(s string) string {
	return strings.ReplaceAll(strings.ReplaceAll(url.QueryEscape(s), "+", "%20"), "%7E", "~")
}

// Hash returns the SHA-256 of data in hexadecimal.
func Hash(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
