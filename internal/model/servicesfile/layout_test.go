package servicesfile

import (
	"strings"
	"testing"
)

// Terraform or the CDK fails on each refused text, or reads something else. TestServicesFile_ReadersAgree in deploy/terraform finds such.
func TestParse_Layout(t *testing.T) {
	const head = "owner: shop\nservices:\n"
	for text, want := range map[string]string{
		head + "  web:\t{ protocol: http }\t# a\ttab":                                   "",
		head + "  web: {\n    protocol: http, # a\n  # calls: [db],\n  }\n# end\n...\n": "",
		head + "  web:\n    protocol: http\n    calls:\n    - web # itself\n":           "",
		"\ufeff---\r\nowner: Team A's [shop], west\r\nservices: {}\r\n":                 "",
		`{"owner":"shop","services":{"web":{"protocol":"http","port":81}}}`:             "",

		head + "\t\n  web: {}": ":3: the line is indented with a tab",
		head + "  web:\n    calls:\n    - \tweb\n    protocol: http": ":5: the line is indented with a tab",
		head + "  web: { \rprotocol: http }":                         "carriage return",
		head + "  web: {} # \x7f":                                    ":3: readers of YAML take",
		head + "  web: ! {}":                                         ":3: readers of YAML take",
		head + "  web: {\n  protocol: http\n  }":                     ":4: some readers of YAML need a line within brackets",
		head + "  web: { protocol: http\n# a\n  }":                   ":4: some readers of YAML need a comment",
		head + "  web: { protocol\n    : http }":                     ":4: some readers of YAML need a key and its colon",
		head + "...\n...\n":                                          ":4: readers of YAML take this for a second document",
		"owner: \"a\nb\"\nservices: {}":                              ":1: readers of YAML take",
	} {
		_, err := Parse(Name, []byte(text))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("Parse(%q) = %v, want %q", text, err, want)
		}
	}
}
