package envoystate

import (
	"cmp"
	"regexp"
	"strings"
	"sync"
)

// maxError limits an error of Envoy, in bytes.
const maxError = 1024

// secrets matches the values in a dump of a message as protobuf text or JSON, PEM blocks, and the credentials and query of a URL.
// Envoy cuts long errors, so each may lack its end.
var secrets = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)(\w"?: ?)"(?:[^"\\]|\\.)*"?|-----BEGIN .*?(?:-----END [^-]*-----|$)` +
		`|(://)[^/\s]*@(?:[^?\s]*\?\S*)?|(://[^?\s]*\?)\S*`)
})

// Redact returns an error of Envoy as one short line without secrets. A failed validation quotes the whole resource, with its keys.
func Redact(text string) string {
	text = strings.Join(strings.Fields(secrets().ReplaceAllString(text, "$1$2$3<hidden> ")), " ")
	if len(text) > maxError { // the cause is before or after the resource
		text = text[:maxError/2] + " … " + text[len(text)-maxError/2:]
	}
	return cmp.Or(strings.ToValidUTF8(text, ""), "no reason given")
}
