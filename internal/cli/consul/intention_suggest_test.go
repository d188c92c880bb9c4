package consul

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestIntentionSuggest_ExistingFiles(t *testing.T) {
	const (
		head     = `{"Kind":"service-intentions","Name":"db","Mode":"audit"`
		own      = "service-intentions.default.default.db.json"
		exported = "Kind = \"service-intentions\"\nName = \"db\"\nMode = \"audit\"\n"
	)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"Entries":[{"Entry":`+head+`,"Meta":{"lictor-owner":"shop"},"Sources":[{"Name":"web","Action":"allow"}]},
			"Added":[{"Source":{"Name":"web","Namespace":"default","Partition":"default"},
				"Destination":{"Name":"db","Namespace":"default","Partition":"default"}}]}]}`)
	}))
	t.Cleanup(server.Close)
	for _, tc := range []struct{ name, file, text, want string }{ // without want, the file has to stay
		{"reviewed", own, head + `,"Sources":[{"Name":"web","Action":"deny"}]}`, ""},
		{"other mode", own, strings.Replace(head, "audit", "enforce", 1) + "}", ""},
		{"invalid", own, head, ""},
		{"with a comment", "db.hcl", "# reviewed\n" + exported, ""},
		{"earlier suggestion", own, head + "}", `"Name": "web"`},
		{"with a BOM", own, "\uFEFF" + head + "}", `"Name": "web"`},
		{"with CRLF", "db.hcl", strings.ReplaceAll(exported, "\n", "\r\n"), `Name = "web"`},
		{"denial that is not applied", "all.json", `{"Kind":"service-intentions","Name":"*","Sources":[{"Name":"Web","Action":"deny"}]}`, ""},
		{"exported", "service-intentions/db.hcl", exported, `Name = "web"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, tc.file)
			routestest.Check(t, os.MkdirAll(filepath.Dir(path), 0o750))
			routestest.Check(t, os.WriteFile(path, []byte(tc.text), 0o600))
			got := clitest.Environment{Env: map[string]string{"CONSUL_HTTP_ADDR": server.URL}}.Run(t, "intention", "suggest", "-o", dir)
			if files, _ := os.ReadDir(dir); got.Code != 0 || len(files) != 1 || !strings.Contains(got.Err, "Warning: "+path) {
				t.Errorf("suggest = %+v with the files %v, want one file and a warning about it", got, files)
			}
			if text, _ := os.ReadFile(path); !strings.Contains(string(text), tc.want) || tc.want == "" && string(text) != tc.text {
				t.Errorf("SAFETY: the file %q has become %q, want the addition %q", tc.text, text, tc.want)
			}
		})
	}
}

func TestIntentionSuggest_NamesEachCallerOnce(t *testing.T) {
	const scope = `"Namespace":"default","Partition":"default"`
	dir := t.TempDir()
	var entries []string
	for name, stored := range map[string]string{"api": "", "db": "", "mail": `,{"Name":"job","Action":"allow"}`} {
		head := `{"Kind":"service-intentions","Name":"` + name + `","Mode":"audit"`
		routestest.Check(t, os.WriteFile(filepath.Join(dir, name+".json"), []byte(head+"}"), 0o600))
		entries = append(entries, `{"Entry":`+head+`,"Sources":[{"Name":"web","Action":"allow"}`+stored+`]},
			"Added":[{"Source":{"Name":"web",`+scope+`},"Destination":{"Name":"`+name+`",`+scope+`}}]}`)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"Entries":[`+strings.Join(entries, ",")+`]}`)
	}))
	t.Cleanup(server.Close)
	got := clitest.Environment{Env: map[string]string{"CONSUL_HTTP_ADDR": server.URL}}.Run(t, "intention", "suggest", "-o", dir)
	for _, text := range []string{"web => api", "web => db", "job => mail", "existed"} {
		if strings.Count(got.Err, text) != 1 {
			t.Errorf("suggest prints\n%s\nwant %q once", got.Err, text)
		}
	}
}

// * => db takes precedence over web => *, so the suggestion opens nothing.
func TestIntentionSuggest_DenialBehindWildcard(t *testing.T) {
	const scope = `"Namespace":"default","Partition":"default"`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"Entries":[{"Entry":{"Kind":"service-intentions","Name":"db"},
			"Added":[{"Source":{"Name":"web",`+scope+`},"Destination":{"Name":"db",`+scope+`}}]}],
			"Wildcards":[{"SourceName":"*","SourceNS":"default","SourcePartition":"default",
				"DestinationName":"db","DestinationNS":"default","DestinationPartition":"default"}]}`)
	}))
	t.Cleanup(server.Close)
	dir, denial := t.TempDir(), `{"Kind":"service-intentions","Name":"*","Sources":[{"Name":"web","Action":"deny"}]}`
	routestest.Check(t, os.WriteFile(filepath.Join(dir, "all.json"), []byte(denial), 0o600))
	got := clitest.Environment{Env: map[string]string{"CONSUL_HTTP_ADDR": server.URL}}.Run(t, "intention", "suggest", "-o", dir)
	if !strings.Contains(got.Out, "Wrote ") {
		t.Errorf("suggest = %+v, want a file for db", got)
	}
}

func TestIntentionSuggest_FileWithoutScope(t *testing.T) {
	const scope = `"Namespace":"shop","Partition":"eu"`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/acl/token/self" {
			_, _ = io.WriteString(w, "{"+scope+"}")
			return
		}
		_, _ = io.WriteString(w, `{"Entries":[{
			"Entry":{"Kind":"service-intentions","Name":"db","Mode":"audit",`+scope+`,"Sources":[{"Name":"web","Action":"allow",`+scope+`}]},
			"Added":[{"Source":{"Name":"web",`+scope+`},"Destination":{"Name":"db",`+scope+`}}]}]}`)
	}))
	t.Cleanup(server.Close)
	for name, env := range map[string]map[string]string{
		"variables":      {"CONSUL_PARTITION": "EU", "CONSUL_NAMESPACE": "shop"},
		"token":          {"CONSUL_HTTP_TOKEN": "secret"},
		"all namespaces": {"CONSUL_HTTP_TOKEN": "secret", "CONSUL_NAMESPACE": "*"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "db.hcl")
			routestest.Check(t, os.WriteFile(path, []byte("Kind = \"service-intentions\"\nName = \"db\"\nMode = \"audit\"\n"), 0o600))
			env["CONSUL_HTTP_ADDR"] = server.URL
			got := clitest.Environment{Env: env}.Run(t, "intention", "suggest", "-o", dir)
			text, _ := os.ReadFile(path)
			if files, _ := os.ReadDir(dir); got.Code != 0 || len(files) != 1 || !strings.Contains(string(text), `"web"`) {
				t.Errorf("suggest = %+v with the files %v and the text %q, want web in the existing file", got, files, text)
			}
		})
	}
}
