package configdir

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
)

const (
	prodCluster = "arn:aws:ecs:eu-west-1:123456789012:cluster/prod"
	shopLocal   = "arn:aws:servicediscovery:eu-west-1:123456789012:namespace/ns-1"
)

// emptyAccount has the responses of an account with the mesh's cluster and a namespace. A key is an action, with an optional part of the
// request.
var emptyAccount = map[string]string{
	"ecs ListClusters":   `{"clusterArns":["` + prodCluster + `"]}`,
	"ecs ListServices":   `{"serviceArns":[]}`,
	"map ListNamespaces": `{"Namespaces":[{"Id":"ns-1","Arn":"` + shopLocal + `","Name":"shop.local"}]}`,
	"map ListServices":   `{"Services":[]}`,
}

// inAWS registers the mesh's cluster, and serves emptyAccount with changes. It returns the number of requests.
func (c *cluster) inAWS(changes map[string]string) *atomic.Int32 {
	responses := maps.Clone(emptyAccount)
	maps.Copy(responses, changes)
	requests := &atomic.Int32{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, _ := io.ReadAll(r.Body)
		prefix, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
		key := map[bool]string{true: "map ", false: "ecs "}[strings.HasPrefix(prefix, "Route53")] + action
		response := responses[key]
		for other, text := range responses {
			if part, found := strings.CutPrefix(other, key+" "); found && strings.Contains(string(body), part) {
				response = text
			}
		}
		if response == "denied" || !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/") {
			http.Error(w, `{"__type":"AccessDeniedException"}`, http.StatusBadRequest)
			return
		}
		fmt.Fprint(w, response)
	}))
	c.t.Cleanup(server.Close)
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": server.URL, "AWS_REGION": "us-east-1", "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test",
		"AWS_PROFILE": "", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_CA_BUNDLE": "",
		"AWS_EC2_METADATA_DISABLED": "true",
	} {
		c.t.Setenv(name, value)
	}
	c.Must("PUT", "/v1/catalog/register", `{"Node":"`+prodCluster+`","Address":"127.0.0.1"}`, nil)
	return requests
}

// connected returns the responses for an ECS service with Service Connect, in an earlier deployment.
func connected(namespace, endpoint string) map[string]string {
	return map[string]string{
		"ecs ListServices": `{"serviceArns":["old"]}`,
		"ecs DescribeServices": fmt.Sprintf(`{"services":[{"serviceName":"old","deployments":[{"status":"PRIMARY"},
			{"status":"ACTIVE","serviceConnectConfiguration":{"enabled":true,"namespace":%q,"services":[%s]}}]}]}`, namespace, endpoint),
	}
}

func plus(responses map[string]string, key, response string) map[string]string {
	responses[key] = response
	return responses
}

func (c *cluster) describeMail() {
	c.system("mail: { protocol: http, hosts: [mail.shop.local] }")
}

func TestApply_NewNameThatAWSLacks(t *testing.T) {
	c := newCluster(t)
	requests := c.inAWS(connected(shopLocal, `{"portName":"mail","discoveryName":"post","clientAliases":[{"dnsName":"mailer"},{}]}`))
	c.task("web", `"name_ports":[80]`)
	c.describeMail()
	if got := c.run("apply -yes -wait 0", 0); strings.Contains(got, "!") || strings.Contains(got, "Warning") || strings.Contains(got, "Note") {
		t.Errorf("the plan for a new service has warnings:\n%s", got)
	}

	requests.Store(0)
	c.write("mail.hcl", allow("mail", "web"))
	c.run("apply -yes -wait 0", 0)
	if n := requests.Load(); n > 0 {
		t.Errorf("a plan without a new name sends %d requests to AWS, want none", n)
	}
}

func TestApply_NewNameThatAWSHas(t *testing.T) {
	const byAlias = "Service Connect (ECS service old in the cluster prod) already has the name "
	for name, tc := range map[string]struct {
		responses map[string]string
		want      string
	}{
		"client alias":       {connected("shop.local", `{"portName":"http","clientAliases":[{"dnsName":"Mail"}]}`), byAlias + "mail,"},
		"default alias":      {connected(shopLocal, `{"portName":"a","discoveryName":"mail","clientAliases":[{}]}`), byAlias + "mail.shop.local"},
		"alias by port name": {connected("shop.local", `{"portName":"mail"}`), byAlias + "mail.shop.local"},
		"Cloud Map is denied": {
			plus(connected("shop.local", `{"clientAliases":[{"dnsName":"mail"}]}`), "map ListNamespaces", "denied"), byAlias + "mail,",
		},
		"second page of Cloud Map": {
			map[string]string{"map ListServices": `{"Services":[],"NextToken":"next"}`, "map ListServices next": `{"Services":[{"Name":"mail"}]}`},
			"Cloud Map already has the name mail.shop.local",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.inAWS(tc.responses)
			c.describeMail()
			c.run("apply -yes", 1, tc.want, "nothing was changed") // the mesh is empty
			c.run("apply -yes -new mail", 1, tc.want)
			c.task("mail", "")
			c.run("apply -yes -wait 0", 0)
		})
	}
}

func TestApply_NewNameBesideNewPort(t *testing.T) {
	c := newCluster(t)
	c.inAWS(connected("shop.local", `{"clientAliases":[{"dnsName":"mail"}]}`))
	c.task("api", "")
	c.system("mail: { protocol: http }", "api: { protocol: http, ports: { admin: { protocol: http, port: 81 } } }")
	c.run("apply -yes", 1, "already has the name mail")
}

func TestApply_NewNameWithoutServicesFile(t *testing.T) {
	c := newCluster(t)
	c.inAWS(connected("shop.local", `{"clientAliases":[{"dnsName":"mail"}]}`))
	c.task("web", `"name_ports":[80]`)
	c.names("jobs:80")
	c.run("apply -yes", 0)
	c.names("jobs:80", "mail:80")
	c.run("apply -yes", 1, "mail:80 would lead to mail", "already has the name mail", "pass -new mail")
	c.run("apply -yes -new mail", 0)
}

func TestApply_NewNameOfAnotherCluster(t *testing.T) {
	c := newCluster(t)
	responses := connected("staging", `{"clientAliases":[{"dnsName":"mail"}]}`)
	responses["ecs ListClusters"] = `{"clusterArns":["` + prodCluster + `","` + prodCluster + `-staging"]}`
	responses["ecs ListServices staging"] = responses["ecs ListServices"]
	responses["ecs ListServices"] = emptyAccount["ecs ListServices"]
	c.inAWS(responses)
	c.describeMail()
	c.run("apply -yes", 1, "in the cluster prod-staging", "pass -new mail")
	c.run("apply -yes -wait 0 -new mail", 0)
}

func TestApply_NewNameWithoutCompleteResponse(t *testing.T) {
	otherAccount := func(text string) string { return strings.ReplaceAll(text, "123456789012", "210987654321") }
	const unrelated = `{"clientAliases":[{"dnsName":"db"}]}`
	for name, responses := range map[string]map[string]string{
		"another account":       {"ecs ListClusters": otherAccount(emptyAccount["ecs ListClusters"])},
		"ECS is denied":         {"ecs ListServices": "denied"},
		"Cloud Map is denied":   {"map ListServices": "denied"},
		"no body":               {"ecs ListServices": ""},
		"no list":               {"map ListNamespaces": "{}"},
		"null":                  {"map ListServices": `{"Services":null}`},
		"endless pages":         {"ecs ListServices": `{"serviceArns":[],"nextToken":"again"}`},
		"a service is missing":  {"ecs ListServices": `{"serviceArns":["old"]}`, "ecs DescribeServices": `{"failures":[{"arn":"old"}]}`},
		"unknown namespace":     connected(shopLocal+"2", `{"portName":"mail"}`),
		"namespace of another":  connected(otherAccount(shopLocal), unrelated),
		"namespace is shared":   plus(connected(shopLocal, unrelated), "map ListServices", `{"Services":[{"Name":"x","CreatedByAccount":"1"}]}`),
		"mesh in other account": nil,
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.inAWS(responses)
			if responses == nil {
				c.Must("PUT", "/v1/catalog/register", `{"Node":"`+otherAccount(prodCluster)+`","Address":"127.0.0.1"}`, nil)
			}
			c.task("web", `"name_ports":[80]`)
			c.describeMail()
			c.run("apply -yes", 1, "mail:80 would lead to mail, which has no instance", "cannot tell whether", "pass -new mail")
			c.run("apply -yes -wait 0 -new mail", 0)
		})
	}
}
