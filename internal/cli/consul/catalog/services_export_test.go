package catalog

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestServicesExport_AddsConsumers(t *testing.T) {
	const there = `{"Kind":"exported-services","Name":"default","Services":[{"Name":"web","Namespace":"default","Consumers":[{"Partition":"a"}]},
		{"Name":"web","Namespace":"team","Consumers":[{"Partition":"t"}]}],"CreateIndex":3,"ModifyIndex":7}`
	for _, c := range []struct {
		name, command, entry string
		line, out, services  string
	}{
		{"without an entry", "-name web -consumer-partitions a,b", "404 Config entry not found", "PUT /v1/config?cas=0",
			"Successfully exported service \"web\" to admin partitions a, b\n",
			`[{"Name":"web","Consumers":[{"Partition":"a"},{"Partition":"b"}]}]`},
		{"with existing consumers", "-name web -consumer-partitions a,b -consumer-peers east", there, "PUT /v1/config?cas=7",
			"Successfully exported service \"web\" to cluster peers east and to admin partitions a, b\n",
			`[{"Name":"web","Namespace":"default","Consumers":[{"Partition":"a"},{"Peer":"east"},{"Partition":"b"}]},{"Name":"web","Namespace":"team","Consumers":[{"Partition":"t"}]}]`},
		{"a consumer in capitals", "-name web -consumer-partitions A", there, "PUT /v1/config?cas=7",
			"Successfully exported service \"web\" to admin partitions A\n",
			`[{"Name":"web","Namespace":"default","Consumers":[{"Partition":"a"}]}`},
		{"another service", "-name db -consumer-peers east", there, "PUT /v1/config?cas=7",
			"Successfully exported service \"db\" to cluster peers east\n",
			`{"Name":"db","Consumers":[{"Peer":"east"}]}]`},
	} {
		t.Run(c.name, func(t *testing.T) {
			api := clitest.NewAPI(t, clitest.Answers{"GET /v1/config/exported-services/default": c.entry, c.line: "true"})
			got := api.Run(t, append([]string{"services", "export"}, strings.Fields(c.command)...)...)
			if got.Code != 0 || got.Out != c.out || got.Err != "" {
				t.Errorf("%+v", got)
			}
			if last := api.Last(t); last.Line != c.line || !strings.Contains(last.Body, `"Services":`) || !strings.Contains(last.Body, c.services) {
				t.Errorf("%s sent %s", last.Line, last.Body)
			}
		})
	}
}

func TestExportedServices(t *testing.T) {
	const list = `[{"Service":"web","Consumers":{"Partitions":["a","b"]}},{"Service":"db","Namespace":"team","Consumers":{"Peers":["east"]}}]`
	for _, c := range []struct{ name, command, answer, out string }{
		{"none", "", "[]", "No exported services found\n"},
		{"a table", "", list, "Service  Partition  Namespace  Consumer Peers  Consumer Partitions\n" +
			"web                                            a, b\n" +
			"db                  team       east            \n"},
		{"JSON", "-format json", `[{"Service":"web","Consumers":{}}]`, "[\n    {\n        \"Service\": \"web\",\n        \"Consumers\": {}\n    }\n]\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := clitest.NewAPI(t, clitest.Answers{"GET /v1/exported-services": c.answer}).Run(t, append([]string{"services", "exported-services"}, strings.Fields(c.command)...)...)
			if got.Code != 0 || got.Out != c.out || got.Err != "" {
				t.Errorf("%+v", got)
			}
		})
	}
}
