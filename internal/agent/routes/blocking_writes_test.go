package routes_test

import (
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	linkedSecret = "5ec2e700-0000-4000-8000-000000000001"
	anyScope     = "<|||ns=team|partition=pay>"
	anyService   = "<web|db>"
	anyNode      = "<n1|n2>"
	anyCheck     = `"Status":"<passing|passing|critical>"`
	anyLinks     = `"Policies":[<|{"ID":"{policy_id}"}|{"ID":"{policy_id}"}>]`
)

// The writes are requests as "METHOD TARGET BODY", in which <a|b> is one of a and b. The ID of a new object becomes the value of
// the parameter after "=>". A line without a path is a command that only a leader proposes.

var accessWrites = []string{
	`PUT /v1/acl/policy {"Name":"p"} => {policy_id}`,
	`PUT /v1/acl/role {"Name":"r","Policies":[{"ID":"{policy_id}"}]} => {role_id}`,
	`PUT /v1/acl/token {"SecretID":"` + linkedSecret + `","ExpirationTTL":"1h","Roles":[{"ID":"{role_id}"}],` + anyLinks + `} => {accessor}`,
	`PUT /v1/namespace/team {"Description":"<a|b>",
		"ACLs":{"PolicyDefaults":[<|{"ID":"{policy_id}"}>],"RoleDefaults":[<|{"ID":"{role_id}"}>]}}`,
	`PUT /v1/namespace/default {"ACLs":{"RoleDefaults":[<|{"ID":"{role_id}"}>]}}`,
	`PUT /v1/partition/pay {"Description":"<a|b>"}`,
	`PUT /v1/acl/policy/{policy_id} {"Name":"<p|q|q>","Description":"<a|b>"}`,
	`PUT /v1/acl/role/{role_id} {"Name":"<r|s>",` + anyLinks + `}`,
	`PUT /v1/acl/token/{accessor} {"Description":"<a|b>","Roles":[<|{"ID":"{role_id}"}>],` + anyLinks + `}`,
	`PUT /v1/acl/auth-method {"Name":"m","Type":"aws-iam","Description":"<a|b>","Config":{"Password":"x"}}`,
	`PUT /v1/acl/binding-rule {"AuthMethod":"m","BindType":"service","BindName":"x"} => {binding_rule}`,
	`PUT /v1/acl/binding-rule/{binding_rule} {"BindType":"service","BindName":"<x|y>"}`,
	`DELETE /v1/acl/<policy/{policy_id}|role/{role_id}>`,
	`DELETE /v1/acl/<token/{accessor}|auth-method/m|binding-rule/{binding_rule}>`,
}

var catalogWrites = []string{
	`PUT /v1/<namespace/team|partition/pay> {}`,
	`PUT /v1/catalog/register {"Node":"n1","Address":"10.0.0.1","Check":{"CheckID":"alive",` + anyCheck + `}}`,
	`PUT /v1/catalog/register?` + anyScope + ` {"Node":"` + anyNode + `","Address":"10.0.0.<1|2>","NodeMeta":{"rack":"<a|b>"}}`,
	`PUT /v1/catalog/register?` + anyScope + ` {"Node":"` + anyNode + `","Address":"10.0.0.1","SkipNodeUpdate":true,
		"Service":{"ID":"<i1|i2>","Service":"` + anyService + `","Address":"10.0.1.<1|2>","Tags":["<a|b>"],
		"Connect":{"Native":<true|false>}}}`,
	`PUT /v1/catalog/register {"Node":"n1","SkipNodeUpdate":true,
		"Service":{"ID":"i1","Service":"web","Address":"10.0.1.<1|2>"},"Check":{"CheckID":"c1","ServiceID":"i1",` + anyCheck + `}}`,
	`PUT /v1/catalog/register?` + anyScope + ` {"Node":"` + anyNode + `","Address":"10.0.0.1","SkipNodeUpdate":true,
		"Service":{"ID":"<p1|p2>","Kind":"connect-proxy","Port":1,
		"Service":"<proxy|web>","Proxy":{"DestinationServiceName":"` + anyService + `",
		"Upstreams":[<|{"DestinationName":"web","LocalBindPort":2}>]}}}`,
	`PUT /v1/catalog/register {"Node":"` + anyNode + `","Address":"10.0.0.1","SkipNodeUpdate":true,
		"Service":{"ID":"g1","Service":"gw","Kind":"<ingress|ingress|terminating>-gateway","Port":<1|2>}}`,
	`PUT /v1/catalog/register {"Node":"` + anyNode + `","SkipNodeUpdate":true,
		"Check":{"CheckID":"<c1|c2>","ServiceID":"<i1|i2|p1|g1>",` + anyCheck + `}}`,
	`import ` + anyService + ` <passing|critical>`,
	`PUT /v1/catalog/deregister?` + anyScope + ` {"Node":"` + anyNode + `"}`,
	`PUT /v1/catalog/deregister?` + anyScope + ` {"Node":"` + anyNode + `","ServiceID":"<i1|i2|p1|p2|g1>"}`,
	`PUT /v1/catalog/deregister {"Node":"n1","CheckID":"<alive|c1|c2>"}`,
	`import ` + anyService,
	`<DELETE /v1/<namespace/team|partition/pay|peering/west>|purge <default/team|pay/default>>`,
}

var entryWrites = []string{
	`PUT /v1/config {"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"<http|http|tcp>"}}`,
	`PUT /v1/config?` + anyScope + ` {"Kind":"service-defaults","Name":"` + anyService + `","Protocol":"<http|http|tcp>"
		<||,"Destination":{"Addresses":["example.com"],"Port":443}>}`,
	`PUT /v1/config {"Kind":"service-resolver","Name":"` + anyService + `",<"ConnectTimeout":"3s"|"Redirect":{"Service":"db"}>}`,
	`PUT /v1/config?<|partition=pay> {"Kind":"sameness-group","Name":"sg","DefaultForFailover":<true|false>,
		"Members":[<|{"Peer":"west"},>{"Partition":"default"},{"Partition":"pay"}]}`,
	`PUT /v1/config {"Kind":"exported-services","Name":"default",
		"Services":[{"Name":"<*|web>","Consumers":[<{"Partition":"pay"}|{"SamenessGroup":"sg"}>]}]}`,
	`PUT /v1/config {"Kind":"exported-services","Name":"pay","Services":[{"Name":"<*|web>","Consumers":[{"Partition":"default"}]}]}`,
	`PUT /v1/config {"Kind":"terminating-gateway","Name":"gw","Services":[{"Name":"<*|web|db>"}]}`,
	`PUT /v1/config {"Kind":"ingress-gateway","Name":"gw","Listeners":[{"Port":80,"Protocol":"http","Services":[{"Name":"<*|web|db>"}]}]}`,
	`PUT /v1/config {"Kind":"api-gateway","Name":"<api|gw>","Listeners":[{"Name":"l","Port":80,"Protocol":"<tcp|http>"}]}`,
	`PUT /v1/config {"Kind":"api-gateway","Name":"api","Listeners":[{"Name":"l","Port":80,"Protocol":"tcp"}]}`,
	`PUT /v1/config {"Kind":"tcp-route","Name":"r1","Parents":[{"Kind":"api-gateway","Name":"api"}],"Services":[{"Name":"cache"}]}`,
	`PUT /v1/config {"Kind":"tcp-route","Name":"r1","Parents":[{"Kind":"api-gateway","Name":"gw"}],"Services":[{"Name":"cache"}]}`,
	`PUT /v1/config {"Kind":"tcp-route","Name":"<r1|r2>","Parents":[{"Kind":"api-gateway","Name":"<api|api|gw>"}],
		"Services":[{"Name":"<cache|web>"}]}`,
	`PUT /v1/config?` + anyScope + ` {"Kind":"service-intentions","Name":"<web|db|*>","Mode":"<|audit|enforce>",
		"Sources":[{"Name":"<db|*>",<||"SamenessGroup":"sg",>"Action":"<allow|deny>"}]}`,
	`PUT /v1/config {"Kind":"service-intentions","Name":"queue","Mode":"<audit|enforce>"}`,
	`PUT /v1/connect/intentions/exact?source=<db|*>&destination=<web|*|*/*> {"Action":"<allow|deny>"}`,
	`POST /v1/connect/intentions {"SourceName":"cache","DestinationName":"web","Action":"allow"} => {intention}`,
	`PUT /v1/connect/intentions/{intention} {"SourceName":"cache","DestinationName":"web","Action":"<allow|deny>"}`,
	`DELETE /v1/config/<service-defaults|service-resolver|service-intentions>/` + anyService + `?` + anyScope,
	`DELETE /v1/config/<proxy-defaults/global|sameness-group/sg|exported-services/default|exported-services/pay?partition=pay>`,
	`DELETE /v1/config/<terminating-gateway/gw|ingress-gateway/gw|api-gateway/api|api-gateway/gw|tcp-route/r1|tcp-route/r2>`,
	`DELETE /v1/connect/intentions/<{intention}|exact?source=<db|*>&destination=<web|*|*/*>>`,
}

var otherWrites = []string{
	`PUT /v1/catalog/register {"Node":"n1","Address":"10.0.0.1","Check":{"CheckID":"alive",` + anyCheck + `}}`,
	`PUT /v1/coordinate/update {"Node":"n1","Coord":{"Vec":[<0|1>,0,0,0,0,0,0,0]}}`,
	`PUT /v1/session/create {"Node":"n1","LockDelay":0,"Checks":[<|"alive">],"Behavior":"<release|delete>"} => {session}`,
	`PUT /v1/kv/k <a|b>`,
	`PUT /v1/kv/<k|k|k/a|l>?<|ns=team|acquire={session}|release={session}> <a|b>`,
	`POST /v1/query {"Name":"q","Session":"<|{session}>","Service":{"Service":"web"}} => {query}`,
	`PUT /v1/query/{query} {"Name":"q","Service":{"Service":"` + anyService + `"}}`,
	`PUT /v1/connect/ca/configuration {"Provider":"consul","Config":{"LeafCertTTL":"<48|60>h"}}`,
	`PUT /v1/operator/autopilot/configuration {"MinQuorum":<1|3>}`,
	`PUT /v1/agent/service/register {"Name":"web","Port":<1|2>,"Check":{"TTL":"24h",` + anyCheck + `}}`,
	`PUT /v1/event/fire/deploy`,
	`PUT /v1/session/destroy/{session}`,
	`DELETE /v1/kv/<k|k/a|k?recurse>`,
	`DELETE /v1/query/{query}`,
	`PUT /v1/agent/service/deregister/web`,
	`PUT /v1/connect/revocations/service/<cache|queue> {"Force":true}`,
	`PUT /v1/connect/silences/<web|db> {"Reason":"<a|b>","Duration":"24h"}`,
	`DELETE /v1/connect/silences/<web|db>`,
}

var (
	choice   = regexp.MustCompile(`<[^<>]*>`)
	deletion = regexp.MustCompile(`DELETE|deregister|destroy`)
)

// writer sends writes to a World.
type writer struct {
	*routestest.World
	random *rand.Rand
	ids    map[string]string // of the objects that were created last, by path parameter
}

// choose replaces each choice in a write by one of its values.
func (w *writer) choose(line string) string {
	for choice.MatchString(line) {
		line = choice.ReplaceAllStringFunc(line, func(all string) string {
			values := strings.Split(all[1:len(all)-1], "|")
			return values[w.random.IntN(len(values))]
		})
	}
	return line
}

func (w *writer) withIDs(text string) string {
	for parameter, id := range w.ids {
		text = strings.ReplaceAll(text, parameter, id)
	}
	return text
}

// write sends a line without choices, and reports whether it was accepted. Many are not, since they depend on other objects.
func (w *writer) write(line string) bool {
	request, parameter, _ := strings.Cut(line, " => ")
	method, rest, _ := strings.Cut(w.withIDs(request), " ")
	target, body, _ := strings.Cut(rest, " ")
	switch method {
	case "import":
		return w.importService(target, body)
	case "purge":
		partition, namespace, _ := strings.Cut(target, "/")
		return w.propose(fsm.NamespacePurge{Scope: tenancy.Scope{Partition: partition, Namespace: namespace}, Limit: 1000})
	case "root":
		w.MeshRoot()
		return true
	}

	rec := w.Call(method, target, body, routestest.AsManagement)
	var created struct{ ID, AccessorID string }
	if parameter != "" && json.Unmarshal(rec.Body.Bytes(), &created) == nil {
		w.ids[parameter] = created.ID + created.AccessorID
	}
	return rec.Code == http.StatusOK
}

func (w *writer) propose(c fsm.Command) bool {
	_, err := w.Raft.Propose(w.T.Context(), c)
	return err == nil
}

// importService imports a service from the peer west, or without a status removes it.
func (w *writer) importService(name, status string) bool {
	west := peering.Peering{ID: "west", Name: "west", Scope: tenancy.Default, State: peering.Active}
	if old, _ := w.API.Backend.Store.Read().PeeringByID(nil, west.ID); old == nil || old.State != peering.Active {
		set := fsm.PeeringSet{Peering: west}
		if old != nil {
			set.IfIndex = old.ModifyIndex
		}
		w.propose(set)
	}

	set := fsm.ImportSet{Peering: west.ID, Import: peering.Import{Name: name, Scope: tenancy.Default, Protocol: "tcp"}}
	if status != "" {
		set.Nodes = []catalog.Node{{Node: "n1", Address: "10.0.0.1"}}
		set.Instances = []catalog.Instance{{Node: "n1", Service: catalog.Service{ID: name, Service: name, Weights: catalog.DefaultWeights}}}
		set.Checks = []catalog.Check{{Node: "n1", CheckID: name, ServiceID: name, Status: status}}
	}
	return w.propose(set)
}

// plan returns the writes of a test: each one that creates something, and then random ones. Those of related objects are taken
// together, so that they meet often. The end is the same for every seed, and deletes what the random part may have missed.
func (w *writer) plan() []string {
	var lines []string
	for _, line := range slices.Concat(accessWrites, catalogWrites, entryWrites, []string{"root"}, otherWrites) {
		if !deletion.MatchString(line) {
			lines = append(lines, line)
		}
	}
	for _, part := range []struct {
		writes []string
		n      int
	}{
		{writes: accessWrites, n: 80},
		{writes: slices.Concat(catalogWrites, entryWrites), n: 200},
		{writes: otherWrites, n: 30},
	} {
		for range part.n {
			lines = append(lines, part.writes[w.random.IntN(len(part.writes))])
		}
	}
	return slices.Concat(lines, accessWrites, otherWrites)
}
