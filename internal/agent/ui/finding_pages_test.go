package ui_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/finding"
)

// acronyms are the words in upper case that the texts of findings mean literally.
var acronyms = strings.Fields(`ACL API ARN AWS CA CMD CONNECT CPU DNS EC2 ECDSA ECS ENABLED GET HEALTHY HTTP HTTPS IAM ID JSON JWT KMS
	MTU NAT PEM PUT QUERY ROLLBACK RPC SI SIGTERM SNI START TCP TLS UDP UI URI URL UTC VPC`)

func TestFindingPage_MarksEveryPlaceholder(t *testing.T) {
	var (
		marked    = regexp.MustCompile(`<var>‹[a-z ]+›</var>`)
		upperCase = regexp.MustCompile(`\b[A-Z][A-Z0-9]*[A-Z]\b`)
		raw       = regexp.MustCompile(`\{[a-z_]+\}|‹`)
		onlyMarks = regexp.MustCompile(`<t?dd?>[^a-zA-Z<]*</t?dd?>`)
	)
	s := newSite(t)
	s.logIn(s.Token("nothing", ""))
	addresses := []string{"/ui/security"}
	for _, d := range finding.Definitions() {
		addresses = append(addresses, "/ui/finding?code="+string(d.Code))
	}
	for _, address := range addresses {
		page := s.get(address)
		expectPage(t, page, http.StatusOK)
		_, content, _ := strings.Cut(page.Body.String(), "<main")
		content = html.UnescapeString(marked.ReplaceAllString(content, ""))
		for _, word := range upperCase.FindAllString(content, -1) {
			if !slices.Contains(acronyms, word) {
				t.Errorf("%s has %s, which reads as a placeholder", address, word)
			}
		}
		if found := raw.FindString(content) + onlyMarks.FindString(content); found != "" {
			t.Errorf("%s has %q, want no placeholder that is unmarked or stands alone", address, found)
		}
		if address != addresses[0] && !strings.Contains(content, "<dt>Problem") && !strings.Contains(content, "<dt>Details") {
			t.Errorf("%s does not describe the problem", address)
		}
	}
}

func TestSearch_FindingsAndSecurityReview(t *testing.T) {
	s := newSite(t)
	s.logIn(s.Token("nothing", ""))
	search := func(text string) string { return "/ui/search?find=" + url.QueryEscape(text) }
	for _, text := range []string{"security", "Security review", "secur", "lictor doctor -security"} {
		expectPage(t, s.get(search(text)), http.StatusOK, `href="/ui/security"`, "lictor doctor -security")
	}
	expectPage(t, s.get("/ui/security"), http.StatusOK, ">lictor doctor -security</pre>", `href="/ui/finding?code=logins-unbound"`)
	for _, code := range []string{"app-errors", "logins-unbound", "consequence", "revision-withdrawn"} {
		expectPage(t, s.get(search(strings.ToUpper(code))), http.StatusOK, `href="/ui/finding?code=`+code+`"`)
	}
	if page := s.get(search("api")).Body.String(); strings.Contains(page, "finding?code=") {
		t.Errorf("a search for the service api has codes: %s", page)
	}
}
