package e2e

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awscredentials "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	region   = "us-west-2"
	serverID = "consul.test" // server ID header of the scripts' auth methods
)

// localAWS is the local AWS with configurable faults. Requests for task credentials always succeed.
type localAWS struct {
	*awslocal.Server
	fault atomic.Pointer[awslocal.Fault]
	skew  atomic.Int64 // offset of its clock in nanoseconds
}

func startAWS() (*localAWS, error) {
	a := &localAWS{}
	fixture := awslocal.Demo()
	fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles,
		taskRole(1, "bad-name", "Web Service", ""), taskRole(2, "capitals", "WEB", ""), taskRole(3, "lost", "web", "nosuch"),
		taskRole(4, "stock", "stock", ""), gatewayRole(5, "api-gateway"), gatewayRole(6, "terminating-gateway"), gatewayRole(7, "ingress-gateway"),
		gatewayRole(8, "mesh-gateway"), taskRole(9, "example-client-app", "example-client-app", ""), taskRole(10, "example-server-app", "example-server-app", ""))
	for _, app := range namedApps {
		fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, awslocal.DemoServiceRole(app.name, app.name))
	}
	for _, name := range []string{"web", "stock"} {
		role := awslocal.DemoServiceRole("moved-"+name, name)
		role.Path, role.Tags, role.Permissions = "/", nil, nil
		fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, role)
	}
	tagged := awslocal.DemoServiceRole("tagged-api", "api")
	tagged.Path, tagged.Tags["lictor.cluster"] = "/", "prod"
	tagged.Permissions[0].Resource = []string{"arn:aws:iam::" + awslocal.DemoAccount + ":role/tagged-api"}
	fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, tagged)
	account, err := newAccount()
	if err != nil {
		return nil, err
	}
	fixture.Accounts = append(fixture.Accounts, account)
	server, err := awslocal.New(fixture, awslocal.Options{
		Now: func() time.Time { return time.Now().Add(time.Duration(a.skew.Load())) },
		Fault: func(service, _ string) awslocal.Fault {
			if f := a.fault.Load(); f != nil && (service == "sts" || service == "iam") {
				return *f
			}
			return awslocal.Fault{}
		},
	})
	if err != nil {
		return nil, err
	}
	a.Server = server
	a.CreateBucket(awslocal.Bucket{Name: "backups", Account: awslocal.DemoAccount})
	return a, a.Start(context.Background(), "127.0.0.1:0")
}

// An AWS account with only an operator.
const (
	newAccountID = "210987654321"
	newAccessKey = "AKIANEWACCOUNT000001"
)

func newAccount() (awslocal.Account, error) {
	allowed, err := pagePermissions()
	operator := awslocal.User{
		Name: "operator", ID: "AIDANEWACCOUNT0000001", AccessKeys: []awslocal.AccessKey{{ID: newAccessKey, Secret: awslocal.DemoSecret}},
		Permissions: []awslocal.Permission{{Action: allowed, Resource: []string{"*"}}},
	}
	return awslocal.Account{ID: newAccountID, Users: []awslocal.User{operator}}, err
}

// pagePermissions returns the permissions that setup-by-hand.md requires for the operator.
func pagePermissions() ([]string, error) {
	text, err := os.ReadFile(filepath.Join(manual, "ecs/setup-by-hand.md"))
	if err != nil {
		return nil, err
	}
	for _, b := range blocks(string(text)) {
		if b.language == "text" && strings.HasPrefix(b.text, "iam:") {
			return strings.Fields(b.text), nil
		}
	}
	return nil, errors.New("setup-by-hand.md names no permissions")
}

// taskRole returns the role for tasks of a service, with its tags.
func taskRole(number int, name, service, namespace string) awslocal.Role {
	role := awslocal.Role{
		Name: name, Path: "/consul-ecs/", ID: fmt.Sprintf("AROATASK%013d", number),
		Tags: map[string]string{"consul.hashicorp.com.service-name": service},
		Permissions: []awslocal.Permission{{
			Action: []string{"iam:GetRole"}, Resource: []string{"arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/" + name},
		}},
		Trust: awslocal.Trust{Service: []string{"ecs-tasks.amazonaws.com"}},
	}
	if namespace != "" {
		role.Tags["consul.hashicorp.com.namespace"] = namespace
	}
	return role
}

// gatewayRole returns the role for tasks of a gateway. The gateway's name is the kind.
func gatewayRole(number int, kind string) awslocal.Role {
	role := taskRole(number, kind, kind, "")
	role.Tags["consul.hashicorp.com.gateway-kind"] = kind
	return role
}

func (a *localAWS) environ() []string {
	return []string{"AWS_ENDPOINT_URL_STS=" + a.URL(), "AWS_ENDPOINT_URL_IAM=" + a.URL()}
}

func (a *localAWS) startTask(role string) (awslocal.Task, error) {
	return a.StartTask(awslocal.TaskSpec{
		Role: "arn:aws:iam::" + awslocal.DemoAccount + ":role/" + role, Cluster: "e2e", Region: region,
	})
}

// issue enables the account's token issuer and returns its URL.
func (a *localAWS) issue(ctx context.Context) (string, error) {
	operator := iam.New(iam.Options{
		Region: region, BaseEndpoint: aws.String(a.URL()), Credentials: awscredentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, ""),
	})
	out, err := operator.EnableOutboundWebIdentityFederation(ctx, &iam.EnableOutboundWebIdentityFederationInput{})
	if err != nil {
		return "", err
	}
	return aws.ToString(out.IssuerIdentifier), nil
}

// cmdAWS starts the local AWS with the token issuer $ISSUER, and configures the SDK of the script's commands to use it.
func cmdAWS(ts *testscript.TestScript, neg bool, _ []string) {
	refuseNegation(ts, neg)
	a, err := startAWS()
	ts.Check(err)
	ts.Defer(func() { _ = a.Close() })
	scriptStateOf(ts).aws = a
	issuer, err := a.issue(context.Background())
	ts.Check(err)
	ts.Setenv("ISSUER", issuer)
	for _, pair := range a.environ() {
		name, value, _ := strings.Cut(pair, "=")
		ts.Setenv(name, value)
	}
}

// faults are the faults of AWS that scripts can select.
var faults = map[string]*awslocal.Fault{
	"off":       nil,
	"huge":      {Status: 200, Size: 4 << 20, Body: "<GetCallerIdentityResponse>"},
	"redirect":  {Status: 302, Location: "http://127.0.0.1:1/"},
	"not-xml":   {Status: 200, Body: `{"GetCallerIdentityResponse":{}}`},
	"html":      {Status: 200, ContentType: "text/html", Body: "<html>maintenance</html>"},
	"throttled": {Status: 400, Code: "Throttling"},
	"slow":      {Delay: time.Minute},
	"cut":       {Cut: true},
	"late":      nil,
}

// cmdFault sets a fault of AWS: fault KIND, or fault off. "late" only advances the time by an hour.
func cmdFault(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	scriptStateOf(ts).aws.skew.Store(0)
	if args[0] == "late" {
		scriptStateOf(ts).aws.skew.Store(int64(time.Hour))
	}
	fault, known := faults[args[0]]
	if !known {
		ts.Fatalf("unknown fault %q", args[0])
	}
	scriptStateOf(ts).aws.fault.Store(fault)
}

// bearerCommand implements the script command bearer KIND FILE, which writes a bearer token for the credentials in the
// environment, modified in one way.
func bearerCommand() {
	if err := writeBearer(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func writeBearer(kind, path string) error {
	in := awsiam.BearerInput{Region: region, ServerIDHeaderValue: serverID, IncludeEntity: true}
	switch kind {
	case "no-server-id":
		in.ServerIDHeaderValue = ""
	case "other-server-id":
		in.ServerIDHeaderValue = "other.test"
	case "no-entity":
		in.IncludeEntity = false
	}
	if kind == "later" {
		// Signatures have a resolution of one second: two in the same second are equal.
		next := time.Now().Truncate(time.Second).Add(time.Second)
		<-time.After(time.Until(next))
	}
	token, err := awsiam.NewBearerToken(context.Background(), in)
	if err != nil {
		return err
	}
	spoiled, err := modifyToken(kind, token)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(spoiled), 0o600)
}

// modifyToken modifies a bearer token in one way. "good" and "later" leave it unchanged.
func modifyToken(kind string, token logging.Secret) (string, error) {
	text := token.Reveal()
	var outer map[string]string
	if err := json.Unmarshal([]byte(text), &outer); err != nil {
		return "", err
	}
	switch kind {
	case "good", "later", "no-server-id", "other-server-id", "no-entity":
		return text, nil
	case "truncated":
		return text[:len(text)/2], nil
	case "huge", "gigantic":
		outer["padding"] = strings.Repeat("x", map[string]int{"huge": 64, "gigantic": 129}[kind]<<10)
	case "other-host":
		outer["iam_request_url"] = encode("https://evil.example/")
	case "query":
		u, err := url.Parse(decode(outer["iam_request_url"]))
		if err != nil {
			return "", err
		}
		u.RawQuery = "Action=GetSessionToken"
		outer["iam_request_url"] = encode(u.String())
	case "two-authorizations", "forged", "old":
		var headers map[string][]string
		if err := json.Unmarshal([]byte(decode(outer["iam_request_headers"])), &headers); err != nil {
			return "", err
		}
		auth := headers["Authorization"][0]
		switch kind {
		case "two-authorizations":
			headers["Authorization"] = []string{auth, auth}
		case "forged":
			last := "0"
			if strings.HasSuffix(auth, last) {
				last = "1"
			}
			headers["Authorization"] = []string{auth[:len(auth)-1] + last}
		case "old":
			day, _, _ := strings.Cut(headers["X-Amz-Date"][0], "T")
			headers["X-Amz-Date"] = []string{"20200102T030405Z"}
			headers["Authorization"] = []string{strings.ReplaceAll(auth, day, "20200102")}
		}
		raw, err := json.Marshal(headers)
		if err != nil {
			return "", err
		}
		outer["iam_request_headers"] = encode(string(raw))
	default:
		return "", fmt.Errorf("unknown way to spoil a token: %q", kind)
	}
	raw, err := json.Marshal(outer)
	return string(raw), err
}

func encode(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

func decode(s string) string {
	raw, _ := base64.StdEncoding.DecodeString(s) // the test has encoded it
	return string(raw)
}
