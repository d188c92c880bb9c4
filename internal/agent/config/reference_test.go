package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/refdoc"
)

const introduction = `# Settings

An agent reads its settings from files, directories and flags. ~consul validate~ checks files without starting an agent.

- Files are HCL or JSON, chosen by their extension or by ~-config-format~. They are UTF-8, or UTF-16 with a byte order mark,
  at most 1 MiB, and may have comments.
- From a directory, the ~.hcl~ and ~.json~ files are read in alphabetical order. Subdirectories are skipped.
- The order of sources is: the defaults of ~-dev~, files and directories in command-line order, flags, ~-hcl~ fragments.
- For a string, number, bool or duration, the last value wins. Lists are appended, with values of flags first. Maps and blocks are
  merged key by key.
- Keys are case-insensitive. Unknown keys, duplicate keys and values of the wrong type are errors that name the key.
- Durations are written as in Go: ~300ms~, ~1.5h~, ~2h45m~.
- Addresses may be [go-sockaddr](https://pkg.go.dev/github.com/hashicorp/go-sockaddr/template) templates, such as ~{{ GetPrivateIP }}~
  or ~{{ GetPrivateInterfaces | include "network" "10.0.0.0/8" | attr "address" }}~.
- SIGHUP and ~consul reload~ read the same sources again, and apply the settings marked *reloadable*. The log and the command list the
  other changed settings, which need a restart.`

// subjects are the pages of docs/reference/settings.
var subjects = []struct {
	file, title string
	fields      []field
}{
	{"agent.md", "Node, web UI and mesh CA", agentFields},
	{"network.md", "Addresses, ports, joining and gossip", networkFields},
	{"dns.md", "DNS", dnsFields},
	{"acl.md", "ACLs", accessFields},
	{"tls.md", "TLS", tlsFields()},
	{"http.md", "HTTP API and cache", httpFields},
	{"limits.md", "Connection, rate and size limits", limitFields},
	{"telemetry.md", "Telemetry", telemetryFields},
	{"logs.md", "Logs and audit log", slices.Concat(logFields, auditFields)},
	{"servers.md", "Raft, performance and autopilot", slices.Concat(raftFields, autopilotFields)},
	{"services.md", "Services, checks, watches and mesh defaults", slices.Concat(serviceFields, entryFields)},
}

func TestReference_Settings(t *testing.T) {
	var index refdoc.Page
	index.Block("%s", strings.ReplaceAll(introduction, "~", "`"))
	index.Block("## Agents")
	pages, described := map[string]string{"unsupported.md": unsupportedPage()}, map[string]bool{}
	for _, subject := range subjects {
		var page refdoc.Page
		page.Block("# Agent settings: %s", subject.title)
		page.Block("A reload applies the settings marked *reloadable*; the others need a restart. " +
			"[Settings](README.md) explains the file format.")
		for i := range subject.fields {
			if f := &subject.fields[i]; f.supported() {
				page.Item("`%s` (%s): %s", f.key, f.properties(), f.description())
				described[f.key] = f.note != ""
			}
		}
		pages[subject.file] = page.String()
		index.Item("[%s](%s)", subject.title, subject.file)
	}
	for i := range fields {
		if f := &fields[i]; f.supported() && !described[f.key] {
			t.Errorf("%s has no note, or is on no page in subjects", f.key)
		}
	}
	index.Item("[Unsupported and deprecated settings](unsupported.md)")
	index.Block("## Tasks and tools")
	index.Item("[The sidecar's variables](sidecar.md)")
	index.Item("[A task's configuration](task.md), `CONSUL_ECS_CONFIG_JSON`, with its [service, proxy and gateway](task-service.md)")
	index.Item("[The settings files](lictor.md) of `lictor setup` and `lictor task-definition`")
	index.Item("[Proxy settings](../../mesh/proxies.md#keys-of-config)")
	pages["README.md"] = index.String()
	refdoc.Check(t, "settings", "the tables in `internal/agent/config`", pages)
}

func (f *field) supported() bool { return f.replacement == "" && f.missingFeature == "" }

// properties returns the type, the default, the flag, and whether a reload applies f.
func (f *field) properties() string {
	parts := []string{f.kind.String()}
	if value := cmp.Or(f.defNote, refdoc.Code(f.def)); value != "" {
		parts = append(parts, "default: "+value)
	}
	if f.flag != "" {
		parts = append(parts, "flag `-"+f.flag+"`")
	}
	if f.reload {
		parts = append(parts, "reloadable")
	}
	return strings.Join(parts, "; ")
}

func (f *field) description() string {
	note := strings.ReplaceAll(f.note, "](../", "](../../") // links in notes are relative to docs/reference
	if f.flag != "" {
		note = strings.Replace(note, "`", "", 2) // the first pair marks the name of the flag's value
	}
	return refdoc.Text(note)
}

func unsupportedPage() string {
	byReason := map[string][]string{}
	for i := range fields {
		if f := &fields[i]; f.replacement == "" && f.missingFeature != "" {
			byReason[f.missingFeature] = append(byReason[f.missingFeature], f.key)
		}
	}
	var page refdoc.Page
	page.Block("# Unsupported and deprecated agent settings")
	page.Block("## Without effect")
	page.Block("These settings of Consul are accepted and have no effect. The agent and `consul validate` warn about those that are set.")
	page.Table("reason", "settings")
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		if reason != nothing {
			page.Row(refdoc.Text(reason), refdoc.Code(byReason[reason]...))
		}
	}
	page.Block("These are ignored without a warning: %s.", refdoc.Code(byReason[nothing]...))
	page.Block("## Deprecated")
	page.Block("These still work, with a warning.")
	page.Table("setting", "use instead")
	for i := range fields {
		switch f := &fields[i]; f.replacement {
		case "":
		case "-":
			page.Row(refdoc.Code(f.key), "nothing: remove it")
		default:
			page.Row(refdoc.Code(f.key), refdoc.Code(f.replacement))
		}
	}
	return page.String()
}
