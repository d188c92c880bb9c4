package servicesfile

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

const system = `owner: shop
services:
  db:      { protocol: tcp, port: 5432 }
  feeds:   { protocol: http, hosts: [feeds.shop.local], ports: { admin: { protocol: grpc, port: 9090 } } }
  reader:  { protocol: http, calls: [db, feeds] }
  refresh: { calls: [db] }
`

func mustParse(t *testing.T, text string) *File {
	t.Helper()
	f, err := Parse(Name, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestParse_WhatCallersRead(t *testing.T) {
	f := mustParse(t, system)
	for name, want := range map[string][]int{"db": nil, "reader": {80, 5432, 9090}, "refresh": {5432}} {
		if got := f.NamePorts(f.Service(name)); !slices.Equal(got, want) {
			t.Errorf("%s has the name ports %v, want %v", name, got, want)
		}
	}
	for name, want := range map[string]bool{"db": false, "reader": true, "refresh": false} {
		if got := f.Service(name).Rollback(); got != want {
			t.Errorf("%s has rollback %v, want %v", name, got, want)
		}
	}
}

func TestParse_EqualSpellings(t *testing.T) {
	facts := func(f *File) (all []Service) {
		for _, s := range f.Services {
			s.Line = 0
			all = append(all, *s)
		}
		return all
	}
	for name, text := range map[string]string{
		"Windows":  "\uFEFF" + strings.ReplaceAll(system, "\n", "\r\n"),
		"markers":  "# shop\n---\n" + system + "...\n",
		"no break": strings.TrimSpace(system),
		"blocks": `services:
    "db":
        port: 5432 # PostgreSQL
        protocol: 'tcp'
        calls:
    feeds:
        protocol: http
        port: 80
        hosts: [Feeds.Shop.Local., feeds]
        ports:
            admin: {protocol: grpc, port: 9090}
    reader:
        protocol: http
        calls:
        - db
        - feeds
        - db
    refresh: {calls: [db], hosts: ~}
owner: shop`,
	} {
		if got, want := facts(mustParse(t, text)), facts(mustParse(t, system)); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestParse_Invalid(t *testing.T) {
	// Each text follows the system, so it begins in line 7.
	for text, want := range map[string]string{
		"  db: {}":                                            `7: services has "db" twice, first in line 3`,
		"  a: { calls: [], calls: [] }":                       `7: a has "calls" twice`,
		"  no: {}":                                            `7: some readers of YAML do not take no as text: write "no"`,
		"  a: { calls: [Off] }":                               `7: some readers of YAML do not take Off as text`,
		"  1e3: {}":                                           `7: some readers`,
		"  0x1f: {}":                                          `7: some readers`,
		"  2024-01-01: {}":                                    `7: some readers`,
		"  a: &x {}":                                          `7: readers of YAML take anchors`,
		"  a: { <<: { protocol: http } }":                     `7: some readers`,
		"  a: { protocol: !!str http }":                       `7: readers of YAML take tags`,
		"  a: { protocol: tcp, port: 0443 }":                  `7: port must be one number`,
		"  a: { protocol: tcp, port: 5_432 }":                 `7: port must be one number`,
		"  a: { protocol: tcp, port: 65536 }":                 `7: port must be one number`,
		"  a: { protocol: http, port: [80, 81] }":             `7: port must be one number`,
		"  a: { protocol: tcp }":                              `7: a has the protocol tcp, so it needs the port`,
		"  a: { protocol: https }":                            `7: a has the unknown protocol "https"`,
		"  a: { protocol:http }":                              `put a space after the colon`,
		"  a: { port: 80 }":                                   `7: a has port, so it needs the protocol`,
		"  a: { call: [db] }":                                 `7: a has the unknown key "call": did you mean "calls"?`,
		"  a: { calls: [feeds.shop.local] }":                  `that is a host name: write feeds`,
		"  a: { calls: ['db:5432'] }":                         `write db, without a port`,
		"  a:\n    protocol:http\n    port: 81":               `8: invalid YAML: put a space after the colon`,
		"  a: { calls: db }":                                  `7: calls of a must be a list`,
		"  a:\n    calls:\n      - feed":                      `9: a calls "feed", which is not in services: did you mean "feeds"?`,
		"  a: { calls: [refresh] }":                           `7: a calls refresh, which has no protocol: add it in line 6`,
		"  a: { protocol: http, hosts: [DB] }":                `7: the host name db already leads to db in line 3`,
		"  a: { protocol: http, hosts: ['a:80'] }":            `7: "a:80" is not a host name`,
		"  localhost: { protocol: http }":                     `7: "localhost" is reserved`,
		"  Web: {}":                                           `7: "Web" is not a service name`,
		"  a: { protocol: http, ports: [81] }":                `7: ports of a must be a map`,
		"  a: { protocol: http, ports: { b: {} } }":           `7: the port b of a lacks its protocol`,
		"  a: {protocol: http, ports: {b: {protocol: grpc}}}": `7: a has the port 80 twice`,
		"a: {}":               `7: the file has the unknown key "a"`,
		"\ta: {}":             `7: invalid YAML: the line is indented with a tab`,
		"  a: { calls: [db }": `7: invalid YAML: `,
		"  a:\u00a0{}":        `7: the line has a no-break space`,
		"```":                 `7: invalid YAML: remove the lines with`,
		"---\nowner: blog":    `a second document`,
		"# a\u2028b":          `7: readers of YAML take "\u2028" differently`,
	} {
		if _, err := Parse(Name, []byte(system+text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
	for text, want := range map[string]string{
		"": "1: the file is empty", "services: {}": "1: the file lacks an owner", "owner: a": "1: the file lacks the key services",
		"owner: default\nservices:": "1: all directories", "- a": "1: the file must be a map", "\xff\xfeo\x00": "UTF-16",
		"%YAML 1.2\n---\n" + system: "1: readers of YAML take",
	} {
		if _, err := Parse(Name, []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(system)
	f.Add("owner: a\nservices:\n  b:\n    protocol: http\n    calls:\n      - b\n")
	position := regexp.MustCompile(`^services\.yaml:[1-9]`)
	f.Fuzz(func(t *testing.T, text string) {
		file, err := Parse(Name, []byte(text))
		if err == nil {
			_, err = file.Expand(tenancy.Default, nil)
		}
		if err != nil && !position.MatchString(err.Error()) {
			t.Errorf("the error %q has no position", err)
		}
	})
}
