//go:build ci || release

package roles

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
)

// bodies are valid bodies by path, where {} is not one.
var bodies = map[string]string{
	"/v1/acl/token":                                `{"Policies":[{"Name":"global-management"}]}`,
	"/v1/acl/token/{accessor}":                     `{"Description":"changed"}`,
	"/v1/acl/explain":                              `{"Resource":"acl","Access":"write"}`,
	"/v1/acl/oidc/auth-url":                        `{"AuthMethod":"web","RedirectURI":"http://127.0.0.1/"}`,
	"/v1/internal/acl/authorize":                   `[{"Resource":"acl","Access":"write"}]`,
	"/v1/agent/check/register":                     `{"Name":"new","TTL":"1h"}`,
	"/v1/agent/check/update/{agent_check...}":      `{"Status":"passing"}`,
	"/v1/agent/service/register":                   `{"Name":"new","Address":"127.0.0.1"}`,
	"/v1/agent/connect/authorize":                  `{"Target":"web","ClientCertURI":"spiffe://a.consul/ns/default/dc/dc1/svc/a"}`,
	"/v1/agent/connect/calls":                      `{"Service":"web"}`,
	"/v1/agent/connect/proxy/ack":                  `{"Stream":"a","Service":"web","ConfigIndex":1}`,
	"/v1/catalog/register":                         `{"Node":"web","Address":"127.0.0.1","Service":{"Service":"new"}}`,
	"/v1/catalog/deregister":                       `{"Node":"web","ServiceID":"web"}`,
	"/v1/config":                                   `{"Kind":"service-defaults","Name":"web"}`,
	"/v1/config-txn":                               `[{"Verb":"set","Entry":{"Kind":"service-defaults","Name":"web"}}]`,
	"/v1/connect/ca/configuration":                 `{"Provider":"consul","Config":{"LeafCertTTL":"2h"}}`,
	"/v1/connect/ca/rotation":                      `{"Action":"cancel"}`,
	"/v1/connect/intentions":                       `{"SourceName":"b","DestinationName":"db","Action":"allow"}`,
	"/v1/connect/intentions/{intention}":           `{"SourceName":"a","DestinationName":"db","Action":"deny"}`,
	"/v1/connect/intentions/exact":                 `{"Action":"allow"}`,
	"/v1/connect/intentions/mode":                  `{"Mode":"audit"}`,
	"/v1/connect/revocations/task/{task...}":       `{"Force":true}`,
	"/v1/connect/revocations/service/{service...}": `{"Force":true}`,
	"/v1/connect/revocations/person/{person...}":   `{"Force":true}`,
	"/v1/connect/silences/{service...}":            `{"Reason":"maintenance","Duration":"1h"}`,
	"/v1/controller/cleanup/{cluster...}":          `{"Task":"` + taskID + `"}`,
	"/v1/controller/node/{cluster...}":             `{"Address":"127.0.0.1"}`,
	"/v1/controller/namespace/{cluster...}":        `{"Name":"team"}`,
	"/v1/coordinate/update":                        `{"Node":"web","Coord":{"Vec":[0,0,0,0,0,0,0,0]}}`,
	"/v1/namespace":                                `{"Name":"new"}`,
	"/v1/partition":                                `{"Name":"new"}`,
	"/v1/operator/controller-status":               `{"Cluster":"` + clusterARN + `","Command":"controller"}`,
	"/v1/peering/token":                            `{"PeerName":"web"}`,
	"/v1/query":                                    `{"Name":"new","Service":{"Service":"web"}}`,
	"/v1/query/{query}":                            `{"Name":"web","Service":{"Service":"db"}}`,

	"/v1/txn": `[{"KV":{"Verb":"get-tree","Key":""}},{"Check":{"Verb":"get","Check":{"Node":"web","CheckID":"web"}}}]`,
}

// queries are the queries to try by path, separated by spaces. CSR stands for one.
var queries = map[string]string{
	"/v1/acl/token/{accessor}":                         "expanded=false expanded=true",
	"/v1/acl/tokens":                                   "pretty limit=100",
	"/v1/acl/uses":                                     "accessor=00000000-0000-0000-0000-000000000002",
	"/v1/agent/connect/proxy":                          "id=web-sidecar-proxy&csr=CSR",
	"/v1/agent/maintenance":                            "enable=true",
	"/v1/agent/service/maintenance/{agent_service...}": "enable=true",
	"/v1/catalog/search":                               "text=web text=canary",
	"/v1/config-txn":                                   "steps=true",
	"/v1/connect/explain":                              "source=edge&destination=web",
	"/v1/connect/intentions/check":                     "source=a&destination=web",
	"/v1/connect/intentions/denials":                   "destination=web",
	"/v1/connect/intentions/exact":                     "source=b&destination=db",
	"/v1/connect/intentions/match":                     "by=destination&name=db",
	"/v1/connect/intentions/mode":                      "destination=web",
	"/v1/connect/intentions/preview":                   "action=deny&source=a&destination=web",
	"/v1/connect/problems":                             "service=web",
	"/v1/connect/relay/{caller}":                       "node=web&id=missing",
	"/v1/health/service/{service...}":                  "pretty cached merge-central-config",
	"/v1/kv/{key...}":                                  "raw recurse",
	"/v1/operator/raft/peer":                           "address=127.0.0.1:1",
}

// parameters are the values of path parameters, separated by spaces. The default is web.
var parameters = map[string]string{
	"addr": "127.0.0.1:1", "address": "127.0.0.1", "auth_method": "web pods", "cluster": clusterARN, "gateway": "edge", "kind": "default",
	"namespace": "team", "profile": "goroutine", "state": "any", "task": taskID, "template_name": "builtin/dns",
	"entry_kind": strings.Trim(fmt.Sprint(configentry.Kinds()), "[]"), "entry_name": "web edge",
}

var parameter = regexp.MustCompile(`\{(\w+)(?:\.\.\.)?\}`)

// requests returns the requests for a route, in both namespaces.
func (c *cluster) requests(route httpserver.Route) (all []string) {
	paths := []string{route.Path}
	for _, match := range parameter.FindAllStringSubmatch(route.Path, -1) {
		var filled []string
		for _, path := range paths {
			for value := range strings.FieldsSeq(cmp.Or(c.ids[match[1]], parameters[match[1]], "web")) {
				filled = append(filled, strings.Replace(path, match[0], value, 1))
			}
		}
		paths = filled
	}
	for _, path := range paths {
		for query := range strings.SplitSeq(queries[route.Path], " ") {
			if before, found := strings.CutSuffix(query, "CSR"); found {
				query = before + url.QueryEscape(c.csr())
			}
			all = append(all, route.Method+" "+path+"?"+query, route.Method+" "+path+"?ns=team&"+query)
		}
	}
	return all
}

func (c *cluster) csr() string {
	csr, _, err := ca.NewCSR()
	if err != nil {
		c.t.Fatal(err)
	}
	return string(csr)
}
