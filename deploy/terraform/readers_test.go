//go:build ci || release

package terraform

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/servicesfile"
	"github.com/lictor/lictor/test/support/tier"
)

var (
	fileCount = flag.Int("services-files", 200, "how many files TestServicesFile_ReadersAgree compares; use it with -update")
	fileSeed  = flag.Uint64("services-seed", 1, "the seed of those files")
)

// defaults is what a reader takes from a file for one service.
type defaults struct {
	NamePorts []int `json:"namePorts"`
	Rollback  bool  `json:"rollback"`
}

// readerCase is a file that lictor accepts, with what it reads there.
type readerCase struct {
	Text string              `json:"text"`
	Want map[string]defaults `json:"want"`
}

// reader is a module with the sidecar's own services_file.tf. All of the sidecar would take minutes for so many services.
const reader = `
variable "service" {}
variable "services_file" {}
output "read" { value = { namePorts = local.called_ports, rollback = local.serves_http, errors = local.file_errors } }
`

// readAll leaves out the files that Terraform cannot decode, since its error would not name them.
const readAll = `
locals { invalid = [for name in fileset(".", "*.yaml") : trimsuffix(name, ".yaml") if !can(yamldecode(file(name)))] }
module "reader" {
  source        = "./reader"
  for_each      = toset([for key in jsondecode(file("services.json")) : key if !contains(local.invalid, dirname(key))])
  services_file = "${dirname(each.key)}.yaml"
  service       = basename(each.key)
}
output "read" { value = { for key, m in module.reader : key => m.read } }
output "invalid" { value = { for name in local.invalid : name => {} } }
`

// Parse is the reference. The tests of deploy/cdk compare with its results in a file.
func TestServicesFile_ReadersAgree(t *testing.T) {
	tier.In(t, "ci:long")
	const golden = "../cdk/test/services-files.jsonl"
	cases := acceptedFiles(t)
	var results bytes.Buffer
	for _, c := range cases {
		results.Write(append(must(json.Marshal(c)), '\n'))
	}
	if *update {
		if err := os.WriteFile(golden, results.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(results.Bytes(), must(os.ReadFile(golden))) {
		t.Errorf("%s is out of date: run go test -tags ci ./deploy/terraform -run %s -update, and then .ci/cdk", golden, t.Name())
	}

	s := stack{t, t.TempDir()}
	var services []string
	for i, c := range cases {
		s.write(fmt.Sprint(i, ".yaml"), c.Text)
		for name := range c.Want {
			services = append(services, fmt.Sprint(i, "/", name))
		}
	}
	s.write("services.json", string(must(json.Marshal(services))))
	s.write("reader/services_file.tf", string(must(os.ReadFile("sidecar/services_file.tf"))))
	s.write("reader/main.tf", reader)
	s.write("main.tf", readAll)
	s.must("init")
	s.must("plan", "-out=plan")

	type read struct {
		defaults
		Errors []string
	}
	outputs := fromJSON[struct {
		Changes map[string]struct{ After map[string]read } `json:"output_changes"`
	}](s.must("show", "-json", "plan")).Changes
	for i, c := range cases {
		if _, invalid := outputs["invalid"].After[fmt.Sprint(i)]; invalid {
			t.Errorf("Terraform cannot decode %q", c.Text)
			continue
		}
		for name, want := range c.Want {
			got, found := outputs["read"].After[fmt.Sprint(i, "/", name)]
			ports := slices.Compact(slices.Sorted(slices.Values(got.NamePorts)))
			if !found || len(got.Errors) > 0 || !slices.Equal(ports, want.NamePorts) || got.Rollback != want.Rollback {
				t.Errorf("Terraform reads %+v for %s, and lictor %+v, in %q", got, name, want, c.Text)
			}
		}
	}
}

// acceptedFiles returns generated files that Parse accepts. Two of three have had random edits.
func acceptedFiles(t *testing.T) (cases []readerCase) {
	g := generator{rand.New(rand.NewPCG(*fileSeed, 0))} //nolint:gosec // test data
	for tries := 0; len(cases) < *fileCount; tries++ {
		if tries > 100**fileCount {
			t.Fatalf("Parse accepts only %d of %d files", len(cases), tries)
		}
		text := g.file()
		for range len(cases) % 3 {
			text = g.edit(text)
		}
		file, err := servicesfile.Parse(servicesfile.Name, []byte(text))
		if err != nil {
			continue
		}
		c := readerCase{Text: text, Want: map[string]defaults{}}
		for _, s := range file.Services {
			c.Want[s.Name] = defaults{NamePorts: append([]int{}, file.NamePorts(s)...), Rollback: s.Rollback()}
		}
		cases = append(cases, c)
	}
	return cases
}

// generator writes files in all styles of YAML. Not all are valid.
type generator struct{ *rand.Rand }

// A value of a file is a word, a list of words, a map, or verbatim text such as a number.
type (
	word     string
	verbatim string
	member   struct {
		key   word
		value any
	}
)

// oddNames are valid names that mean something else to YAML, to JavaScript or to the file itself.
var oddNames = strings.Fields(`db web api-v2 a_b x no on y null true 1 007 0x1f 0o17 0b1 1e3 1_000 2027-01-08 1-2 1a e1 0xg 1e 1-a nan inf
	infinity 1p3 0x1p3 1e3x constructor length port ports protocol calls services owner`)

func (g generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g generator) empty(literal string) verbatim { return verbatim(g.pick("", "~", "null", literal)) }

func (g generator) file() string {
	var services []member
	var callable []word
	for _, i := range g.Perm(len(oddNames))[:min(g.IntN(12), 1+g.IntN(4))] {
		s := member{key: word(oddNames[i])}
		if g.IntN(4) > 0 {
			s.value, callable = g.server(s.key), append(callable, s.key)
		}
		services = append(services, s)
	}
	for i, s := range services {
		fields, _ := s.value.([]member)
		if g.IntN(4) > 0 {
			var calls []word
			for range g.IntN(2*len(callable) + 1) {
				calls = append(calls, callable[g.IntN(len(callable))])
			}
			fields = append(fields, member{"calls", calls})
		}
		services[i].value = fields
	}
	text := g.render([]member{{"owner", word(g.pick("shop", "team a", "größe", "a#b"))}, {"services", services}}, "", false)
	text = g.pick("", "", "---\n", "# ü: [\n\n", "--- # start\n") + strings.TrimLeft(text, " \n")
	text += g.pick("", "\n", "\n", "\n...\n", "\n\n# end")
	return g.pick("", "", "", "\ufeff") + strings.ReplaceAll(text, "\n", g.pick("\n", "\n", "\r\n"))
}

func (g generator) server(name word) []member {
	fields := g.port()
	if g.IntN(2) == 0 {
		var ports []member
		for _, i := range g.Perm(len(oddNames))[:g.IntN(3)] {
			ports = append(ports, member{word(oddNames[i]), g.port()})
		}
		fields = append(fields, member{"ports", ports})
	}
	if g.IntN(3) == 0 {
		fields = append(fields, member{"hosts", []word{name + ".shop.local", "WWW." + name + ".example."}[:g.IntN(3)]})
	}
	return fields
}

func (g generator) port() []member {
	protocol := g.pick("http", "http2", "grpc", "tcp")
	fields := []member{{"protocol", word(protocol)}}
	if protocol == "tcp" || g.IntN(2) == 0 {
		fields = append(fields, member{"port", verbatim(g.pick("1", "80", "443", "5432", "8080", "65535", fmt.Sprint(1+g.IntN(65535))))})
	}
	return fields
}

// render returns a value as it follows a colon. All that is within a flow collection has that style too.
func (g generator) render(value any, indent string, flow bool) string {
	var parts []string
	inner := indent + g.pick(" ", "  ", "    ")
	flow = flow || g.IntN(3) == 0
	brackets := "{}"
	switch value := value.(type) {
	case verbatim:
		return " " + string(value)
	case word:
		return " " + g.quote(value)
	case []word:
		brackets = "[]"
		for _, element := range value {
			parts = append(parts, g.quote(element))
		}
	case []member:
		for _, i := range g.Perm(len(value)) {
			parts = append(parts, g.quote(value[i].key)+g.pick(":", ":", " :")+g.render(value[i].value, inner, flow))
		}
	}
	switch {
	case len(parts) == 0:
		return " " + string(g.empty(brackets))
	case flow:
		space := g.pick("", " ", " ", "\n"+inner, " # a, b]\n"+inner, "\n # c\n"+inner)
		end := g.pick(space, space, "\n"+indent, "\n"+strings.TrimPrefix(indent, "  "))
		return " " + brackets[:1] + space + strings.Join(parts, ","+space) + g.pick("", "", ",") + end + brackets[1:]
	case brackets == "[]":
		indent = g.pick(indent, inner) + "- "
	}
	var text strings.Builder
	for _, part := range parts {
		text.WriteString(g.pick("", "", "", " # port: 1", "\n", "\n# calls: [x]", " ") + "\n" + indent + part)
	}
	return text.String()
}

func (g generator) quote(w word) string {
	escaped := fmt.Sprintf(g.pick(`"\x%02x%s"`, `"\u%04x%s"`), w[0], w[1:])
	return g.pick(string(w), string(w), string(w), string(w), `"`+string(w)+`"`, "'"+string(w)+"'", escaped)
}

var (
	token = regexp.MustCompile(`\w+|\r\n|(?s:.)`)
	edits = []string{
		"", "", " ", "  ", "\t", "\n", "\n  ", "\r", "\n\t", "#", " #", ",", ":", ": ", "?", "? ", "- ", "-",
		"'", `"`, `\`, "\\\n", "[", "]", "{", "}",
		"!", "! ", "!!str ", "&a ", "*a", "|", ">-\n", "%", "@", "~", "Null", "<<: ", "0", "_", "+", ".", ".0", "\n---\n", "\n...\n", "--- ",
		"\ufeff", "\u00a0", "\u0085", "\u2028", "e\u0301", "\x7f", "\f", "\U0001f600",
	}
)

// edit inserts a piece of YAML's syntax, or replaces a word or character with it.
func (g generator) edit(text string) string {
	tokens := token.FindAllString(text, -1)
	i := g.IntN(len(tokens) + 1)
	return strings.Join(slices.Replace(tokens, i, min(len(tokens), i+g.IntN(2)), g.pick(edits...)), "")
}
