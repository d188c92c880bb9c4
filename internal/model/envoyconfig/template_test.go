package envoyconfig

import (
	"bytes"
	"math/rand/v2"
	"regexp"
	"testing"
	"text/template"
)

var templateValues = object{
	"ProxyID": "web", "AgentTLS": false, "AgentPort": "8502", "Token": "", "Quoted": `a"<b>`, "GRPC": object{"AgentAddress": "10.0.0.1", "AgentTLS": true},
}

// executeBoth executes a template here and with text/template, and fails the test if the results differ.
func executeBoth(t *testing.T, text string) (output string, failed error) {
	t.Helper()
	var want, got bytes.Buffer
	reference, referenceErr := template.New("t").Option("missingkey=error").Parse(text)
	if referenceErr == nil {
		referenceErr = reference.Execute(&want, templateValues)
	}
	parsed, err := parseTemplate("t", text)
	if err == nil {
		err = parsed.execute(&got, templateValues)
	}
	if (err == nil) != (referenceErr == nil) || err == nil && got.String() != want.String() {
		t.Errorf("%s\ngot  %q, %v\nwant %q, %v", text, got.String(), err, want.String(), referenceErr)
	}
	return got.String(), err
}

// Templates are written for text/template.
func TestTemplate_SameAsTextTemplate(t *testing.T) {
	for _, text := range []string{
		``, `plain`, `{"id": "{{ .ProxyID }}"}`, `{{- .ProxyID -}}  x`, `{{/* a comment */}}x`,
		`{{ if .AgentTLS }}tls{{ else }}plain{{ end }}`, `{{ if .Token }}a{{ else if .ProxyID }}b{{ else }}c{{ end }}`, `{{ if not .AgentTLS }}x{{ end }}`,
		`{{ if and .ProxyID (not .Token) }}x{{ end }}{{ if or .Token .AgentTLS }}y{{ end }}{{ or .Token "none" }}{{ and .ProxyID .AgentPort }}`,
		`{{ if eq .ProxyID "api" "web" }}x{{ end }}{{ if ne .ProxyID "web" }}y{{ end }}`,
		`{{ with .GRPC }}{{ .AgentAddress }}{{ $.ProxyID }}{{ end }}{{ with .Token }}x{{ else }}no token{{ end }}`,
		`{{ .GRPC.AgentAddress }}{{ $.GRPC.AgentTLS }}`, `{{ $id := .ProxyID }}{{ $id }}{{ if true }}{{ $id = "b" }}{{ end }}{{ $id }}`,
		`{{ printf "%q:%s" .ProxyID .AgentPort }}{{ .ProxyID | printf "%s-%s" "a" }}{{ print 1 2 "c" }}{{ println .ProxyID }}`,
		`{{ js .Quoted }}{{ html .Quoted }}{{ .Quoted | urlquery }}{{ len .ProxyID }}{{ len .GRPC }}`, `{{ 3 }}{{ 1.5 }}{{ true }}`,
		`{{ define "id" }}<{{ .AgentAddress }}>{{ end }}{{ template "id" .GRPC }}{{ block "b" . }}{{ .ProxyID }}{{ end }}`, `{{ index .GRPC "AgentAddress" }}`,
		`{{ template "nope" }}`, `{{ index }}`, `{{ or }}`, `{{ len }}`, `{{ printf }}`, `{{ define "a" }}{{ template "a" }}{{ end }}x`,
		`{{ .Nope }}`, `{{ .ProxyID.Nope }}`, `{{ if }}`, `{{ nope }}`, `{{`, `{{ .ProxyID "x" }}`, `{{ $nope }}`,
		`{{ if gt (len .ProxyID) 2 }}{{ slice .ProxyID 0 2 }}{{ end }}`, `{{ range $name, $value := .GRPC }}{{ $name }}={{ $value }} {{ end }}`,
		`{{ range 3 }}{{ . }}{{ end }}{{ range .Token }}{{ end }}`, `{{ nil }}`, `{{ 1e6 }}{{ 0x1e }}{{ 'e' }}{{ 1i }}{{ 0x1p4 }}{{ 1_000 }}{{ -2.50 }}`,
		`{{ 9223372036854775808 }}`, `{{ define "empty" }}{{ end }}{{ template "empty" }}x`, `{{ define "a" }}{{ template "a" }}{{ end }}{{ template "a" }}`,
		`{{ if false }}{{ call .ProxyID }}{{ end }}x`, `{{ call .ProxyID }}`, `{{ print len }}`, `{{ (nil).X }}`,
	} {
		_, _ = executeBoth(t, text)
	}
}

// templateGrammar generates templates: a word in angle brackets is replaced by an element of its list, by the first one
// at great depth.
var templateGrammar = map[string][]string{
	"text": {
		"x", "", " <text>{{- <any> -}} <text>", "{{ <any> }}<text>", "{{ <any> }}", "{{ $v = <any> }}<text>", "{{ $v }}", "{{ $v := <any> }}{{ $v }}",
		"{{ if <any> }}<text>{{ else }}<text>{{ end }}", "{{ if <bool> }}<text>{{ else if <any> }}<text>{{ end }}",
		"{{ with <any> }}{{ . }}<text>{{ else }}<text>{{ end }}", "{{ with $v := <any> }}<text>{{ else with <any> }}<text>{{ end }}",
		"{{ range <object> }}{{ . }}<loop>{{ else }}<text>{{ end }}", "{{ range $k, $v := <object> }}{{ $k }}<loop>{{ $v }}{{ end }}",
		"{{ range $v = <int> }}<loop>{{ $v }},{{ end }}", "{{ range <any> }}{{ . }}<loop>{{ else }}<text>{{ end }}",
		`{{ template "one" <any> }}`, `{{ template "one" }}`, `{{ template "two" <object> }}`,
	},
	"loop": {"", "<text>", "{{ if <bool> }}{{ break }}{{ end }}", "{{ if <bool> }}<text>{{ continue }}{{ end }}"},
	"any":  {"$v", "<string>", "<string>", "<int>", "<bool>", "<object>", "(<any>)", "or <arg> <arg>", "and <arg> <arg> <arg>", "<any> | print", "<arg> | or <arg>", "<number>", `index <object> <arg>`, "."},
	"arg":  {"$v", "(<any>)", "(<any>)", "nil", "<number>", ".", "$.ProxyID", `"a"`},
	"string": {
		"$.ProxyID", "$.AgentPort", "$.Token", "$.Quoted", `"b\"c"`, "`d`", "$.GRPC.AgentAddress", "(<object>).AgentAddress", "print <arg> <arg>", "println <arg>",
		`printf "%v-%v" <arg> <arg>`, `printf "%q" (<string>)`, "html <arg>", "js (<string>)", "<string> | urlquery", "slice (<string>) <small>", "slice (<string>) <small> <small>",
		`index $.GRPC "AgentAddress"`,
	},
	"number": {"1", "0", "-7", "1.5", "1e3", "0x1F", "'a'", "2i", "1e6", "010", "0b11"},
	"small":  {"1", "0", "2", "(<int>)"},
	"int":    {"2", "0", "3", "len (<string>)", "len (<object>)", "index (<string>) <small>"},
	"bool": {
		"true", "false", "$.AgentTLS", "$.GRPC.AgentTLS", "not <arg>", "eq (<string>) (<string>) (<string>)", "eq (<int>) <small>", "eq <arg> <arg>", "ne <arg> <arg>",
		"lt (<int>) <small>", "le (<int>) <small>", "gt (<int>) <small>", "ge (<string>) (<string>)", "lt <arg> <arg>", "<small> | le <small>", "gt 1.5 <number>",
	},
	"object": {"$.GRPC", "$", "$.GRPC", `(index $ "GRPC")`},
}

var grammarWord = regexp.MustCompile("<[a-z]+>")

func randomTemplate(r *rand.Rand, word string, depth int) string {
	choices := templateGrammar[word[1:len(word)-1]]
	choice := choices[0]
	if depth < 7 {
		choice = choices[r.IntN(len(choices))]
	}
	return grammarWord.ReplaceAllStringFunc(choice, func(word string) string { return randomTemplate(r, word, depth+1) })
}

func TestTemplate_RandomTemplates(t *testing.T) {
	const all = 4_000
	carriedOut := 0
	for seed := range uint64(all) {
		r := rand.New(rand.NewPCG(seed, 0))
		text := `{{ define "one" }}{{ . }}{{ end }}{{ define "two" }}{{ $v := 1 }}<{{ .AgentTLS }}{{ end }}{{ $v := "v" }}`
		for range 3 {
			text += randomTemplate(r, "<text>", 0)
		}
		if _, err := executeBoth(t, text); err == nil {
			carriedOut++
		}
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	if carriedOut < all/3 {
		t.Errorf("only %d templates could be carried out", carriedOut)
	}
}
