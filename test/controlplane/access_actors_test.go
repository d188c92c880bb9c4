//go:build ci || release

package controlplane

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/ecstask"
)

// Each kind of proxy calls each kind.
var (
	callers = []string{"shop", "orders"}
	callees = []string{"api", "billing"}
	proxies = map[string]string{"shop": "builtin", "orders": "envoy", "api": "envoy", "billing": "builtin"}
	ports   = map[string]string{"api": "9191", "billing": "9192"}
)

// intention is the key of an intention in the model.
func intention(caller, callee string) string { return caller + " => " + callee }

func (a *access) startTask(service string, flags ...string) *taskrun.Task {
	flags = append(flags, "-proxy", proxies[service], "-consul-ecs-envoy-image", controlplane.SidecarImage)
	a.tasks[service] = a.runTask(service, service, flags...)
	return a.tasks[service]
}

// addCaller starts a task that calls each callee on new connections, and on one that it keeps.
func (a *access) addCaller(service string) {
	task := a.startTask(service, "-upstream", "api:"+ports["api"], "-upstream", "billing:"+ports["billing"])
	name := fmt.Sprintf("task %.8s of %s", task.ID, service)
	for _, callee := range callees {
		dial := func() (net.Conn, error) { return task.DialContext(a.load, "tcp", "127.0.0.1:"+ports[callee]) }
		grants := []string{intention(service, callee)}
		a.addProbe(&probe{name: "a call from " + name + " to " + callee, grants: grants, keys: []string{task.ID}, try: calling(dial, false)})
		a.addProbe(&probe{
			name: "the connection from " + name + " to " + callee, grants: grants, keys: []string{task.ID, service}, try: calling(dial, true),
		})
	}
	login := a.taskLogin(endpointcreds.New(a.AWS.URL() + "/v2/credentials/" + path.Base(task.CredentialsURI)))
	a.addLogin("a login of "+name, login, nil, task.ID)
}

// calling returns a function that makes a call. With keep it reconnects only after it has returned an error.
func calling(dial func() (net.Conn, error), keep bool) func() error {
	var conn net.Conn
	return func() (err error) {
		if conn == nil {
			opened, err := dial()
			if err != nil {
				return err
			}
			conn = opened
		}
		err = callOn(conn)
		if err != nil || !keep {
			_ = conn.Close() // the call has its result
			conn = nil
		}
		return err
	}
}

func callOn(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(callTimeout)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: service\r\n\r\n"); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// tokensOf waits until the sidecar of a task has logged in, and returns its tokens.
func (a *access) tokensOf(task *taskrun.Task) (tokens []*api.ACLTokenListEntry) {
	a.Await("a token of task "+task.ID, 0, func() (err error) {
		tokens, _, err = a.client.ACL().TokenList(nil)
		tokens = slices.DeleteFunc(tokens, func(t *api.ACLTokenListEntry) bool { return !strings.Contains(t.Description, task.ID) })
		if len(tokens) == 0 {
			return cmp.Or(err, errors.New("it has none"))
		}
		return nil
	})
	return tokens
}

// copyLeaf gets a certificate with the token of a service's task, and calls each callee with it from outside the task.
func (a *access) copyLeaf(service string) {
	task := a.tasks[service]
	var leaf *api.LeafCert
	a.Await("a certificate of "+service, 0, func() (err error) {
		leaf, _, err = a.client.Agent().ConnectCALeaf(service, &api.QueryOptions{Token: a.tokensOf(task)[0].SecretID})
		if err == nil && a.revoked[leaf.SerialNumber] {
			return errors.New("the server has not renewed it yet")
		}
		return err
	})
	pair, err := tls.X509KeyPair([]byte(leaf.CertPEM), []byte(leaf.PrivateKeyPEM))
	a.must(err)
	dialer := &tls.Dialer{NetDialer: &net.Dialer{Timeout: callTimeout}, Config: &tls.Config{
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
		InsecureSkipVerify:   true, //nolint:gosec // the callee's certificate is not tested
	}}
	a.leaves[service] = append(a.leaves[service], leaf.SerialNumber)
	for _, callee := range callees {
		address := a.tasks[callee].IPv4 + ":20000"
		a.addProbe(&probe{
			name:   fmt.Sprintf("a call to %s with copied certificate %d of %s", callee, len(a.leaves[service]), service),
			grants: []string{intention(service, callee)}, keys: []string{task.ID, leaf.SerialNumber}, fast: true,
			try: calling(func() (net.Conn, error) { return dialer.DialContext(a.load, "tcp", address) }, false),
		})
	}
	a.awaitProbes()
}

// createRole creates an IAM role that the test can assume, and returns its ARN.
func (a *access) createRole(rolePath, name string, tags ...types.Tag) string {
	out, err := iam.NewFromConfig(a.Operator).CreateRole(a.t.Context(), &iam.CreateRoleInput{
		RoleName: &name, Path: &rolePath, Tags: tags, AssumeRolePolicyDocument: new(trustOperator),
	})
	a.must(err)
	return *out.Role.Arn
}

func (a *access) session(role, name string) aws.CredentialsProvider {
	return stscreds.NewAssumeRoleProvider(sts.NewFromConfig(a.Operator), role, func(o *stscreds.AssumeRoleOptions) {
		o.RoleSessionName = name
		o.Duration = time.Hour
	})
}

type loginFunc func() (*api.ACLToken, error)

func (a *access) taskLogin(from aws.CredentialsProvider) loginFunc {
	return a.login(ecstask.Method, from, awsiam.BearerInput{
		ServerIDHeaderValue: a.Config.Controller[0].ServerID, IncludeEntity: true, STSEndpoint: a.AWS.URL(),
	})
}

func (a *access) login(method string, from aws.CredentialsProvider, in awsiam.BearerInput) loginFunc {
	keys, err := from.Retrieve(a.t.Context())
	a.must(err)
	in.Region = controlplane.Region
	in.AccessKeyID = keys.AccessKeyID
	in.SecretAccessKey = logging.Secret(keys.SecretAccessKey)
	in.SessionToken = logging.Secret(keys.SessionToken)
	in.Self = &awsiam.CallerCache{}
	_, err = awsiam.NewBearerToken(a.load, in) // fills the cache from the local STS; the servers expect requests for AWS's address
	a.must(err)
	in.STSEndpoint = ""
	return func() (*api.ACLToken, error) {
		bearer, err := awsiam.NewBearerToken(a.load, in)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(a.load, requestTime)
		defer cancel()
		request := &api.ACLLoginParams{AuthMethod: method, BearerToken: bearer.Reveal()}
		token, _, err := a.client.ACL().Login(request, (&api.WriteOptions{Token: "anonymous"}).WithContext(ctx))
		return token, err
	}
}

// addLogin adds a probe that logs in. It may fail while STS is away.
func (a *access) addLogin(name string, login loginFunc, grants []string, key string) {
	a.addProbe(&probe{name: name, grants: grants, keys: []string{key, "sts"}, writes: true, try: func() error {
		_, err := login()
		return decision(err)
	}})
}

// addPerson adds probes for the logins of a person, and for the token of their first one, whose key is "token of NAME". The person
// lists the tokens at a follower.
func (a *access) addPerson(name, role string) {
	serverID := people.ServerID(controlplane.ClusterARN, a.Name) + people.HeaderSuffix
	login := a.login(people.Method, a.session(role, name), awsiam.BearerInput{ServerIDHeaderValue: serverID})
	a.granted[role] = true
	_, followers := a.Leader()
	follower, err := a.Client(followers[0])
	a.must(err)
	a.Await("a login of "+name, 0, func() error {
		token, err := login()
		if err == nil {
			_, _, err = follower.ACL().TokenList(&api.QueryOptions{Token: token.SecretID})
		}
		if err == nil {
			a.addToken("token of "+name, token.SecretID)
		}
		return err
	})
	a.addLogin("a login of "+name, login, []string{role}, name)
}

func (a *access) addToken(key, secret string) {
	a.granted[key] = true
	a.addProbe(&probe{name: "a request with " + key, grants: []string{key}, keys: []string{key}, fast: true, try: func() error {
		ctx, cancel := context.WithTimeout(a.load, requestTime)
		defer cancel()
		_, _, err := a.client.ACL().TokenReadSelf((&api.QueryOptions{Token: secret}).WithContext(ctx))
		return decision(err)
	}})
}

// decision wraps errNoDecision around any error of the API but a denial.
func decision(err error) error {
	if status, _ := errors.AsType[api.StatusError](err); err == nil || status.Code == http.StatusForbidden {
		return err
	}
	return fmt.Errorf("%w: %w", errNoDecision, err)
}
