//go:build linux && (ci || release)

package firstday

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
)

type object = map[string]any

// Prefixes of X-Amz-Target.
const (
	ecsAPI      = "AmazonEC2ContainerServiceV20141113."
	secretsAPI  = "secretsmanager."
	cloudMapAPI = "Route53AutoNaming_v20170314."
)

var (
	signedService = regexp.MustCompile(`/([\w-]+)/aws4_request`)
	managingTool  = regexp.MustCompile(`Terraform/|aws-cli/|Boto3/`)

	// runtimeActions are about what only the local AWS has.
	runtimeActions = []string{
		ecsAPI + "ListTasks", ecsAPI + "DescribeTasks", ecsAPI + "StopTask", secretsAPI + "GetSecretValue", secretsAPI + "PutSecretValue",
	}
)

// gateway is the AWS endpoint of the laptop. moto has the API that Terraform needs, but runs no tasks, and the local AWS is the opposite.
// So Terraform and the AWS CLI get moto, and the gateway repeats in the local AWS those of their changes that matter to a task.
type gateway struct {
	system *harness.System
	moto   *url.URL
	report func(format string, args ...any) // of a change that the local AWS rejects

	mu          sync.Mutex        // guards the fields below, and orders the changes
	localIDs    map[string]string // of secrets, keys, security groups and the parts of load balancers, by moto's
	definitions map[string]string // the same for task definitions, whose ARNs can be prefixes of each other
	roleTags    map[string]map[string]string
	rules       map[string]url.Values     // the requests that created inbound rules, by the rule's ID
	policies    map[string]*managedPolicy // by ARN
	balancers   map[string]string         // the local hosts of load balancers, by name
}

// call is a request that moto has executed.
type call struct {
	service, target string
	form            url.Values // of the query protocols
	body, response  []byte
}

func (g *gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	match := signedService.FindStringSubmatch(r.Header.Get("Authorization"))
	if match == nil || match[1] == "sts" || !managingTool.MatchString(r.UserAgent()) {
		g.system.AWS.ServeHTTP(w, r)
		return
	}

	response, err := g.execute(r, &call{service: match[1], target: r.Header.Get("X-Amz-Target")})
	if err != nil {
		g.report("%s %s: %v", match[1], r.Header.Get("X-Amz-Target"), err)
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	maps.Copy(w.Header(), response.Header())
	if r.Method != http.MethodHead {
		w.Header().Del("Content-Length")
	}
	w.Header().Del("X-Amz-Crc32")
	w.WriteHeader(response.Code)
	_, _ = w.Write(response.Body.Bytes()) // the client may have left
}

func (g *gateway) execute(r *http.Request, c *call) (response *httptest.ResponseRecorder, err error) {
	c.body, err = io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	ctx := context.WithoutCancel(r.Context()) // or the two would differ
	if c.target == ecsAPI+"RunTask" {
		return g.runTask(ctx, c)
	}
	if slices.Contains(runtimeActions, c.target) {
		return g.send(ctx, g.system.AWS.URL(), c.service, c.target, g.translate(string(c.body)))
	}

	response = httptest.NewRecorder()
	r.Body = io.NopCloser(bytes.NewReader(c.body))
	httputil.NewSingleHostReverseProxy(g.moto).ServeHTTP(response, r.WithContext(ctx))
	if response.Code != http.StatusOK {
		return response, nil
	}

	c.response = response.Body.Bytes()
	switch c.service {
	case "iam", "ec2", elbService:
		c.form, err = url.ParseQuery(string(c.body))
		if err == nil {
			err = g.mirrorQuery(ctx, c)
		}
	case "s3":
		g.mirrorBucket(r)
	default:
		err = g.mirrorJSON(ctx, c)
	}
	response.Body = bytes.NewBuffer(c.response)
	return response, err
}

// translate replaces moto's IDs with those of the local AWS.
func (g *gateway) translate(text string) string {
	for id, local := range g.localIDs {
		text = strings.ReplaceAll(text, id, local)
	}
	return text
}

// send makes a request as the operator of the local AWS. Without a target the body is a form.
func (g *gateway) send(ctx context.Context, endpoint, service, target, body string) (*httptest.ResponseRecorder, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint+"/", strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if target != "" {
		r.Header.Set("Content-Type", "application/x-amz-json-1.1")
		r.Header.Set("X-Amz-Target", target)
	}
	keys, err := g.system.VPC.Operator.Credentials.Retrieve(ctx)
	if err != nil {
		return nil, err
	}
	hash := sha256.Sum256([]byte(body))
	if err := v4.NewSigner().SignHTTP(ctx, keys, r, hex.EncodeToString(hash[:]), service, controlplane.Region, time.Now()); err != nil {
		return nil, err
	}

	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	recorded := httptest.NewRecorder()
	maps.Copy(recorded.Header(), response.Header)
	recorded.WriteHeader(response.StatusCode)
	_, err = io.Copy(recorded, response.Body)
	return recorded, err
}

// request is send for a request that has to succeed. It returns the response's body.
func (g *gateway) request(ctx context.Context, endpoint, service, target, body string) ([]byte, error) {
	response, err := g.send(ctx, endpoint, service, target, body)
	if err != nil {
		return nil, err
	}
	if response.Code != http.StatusOK {
		return nil, fmt.Errorf("the stand-in rejects %.200s: %s", body, response.Body)
	}
	return response.Body.Bytes(), nil
}

// localJSON sends a request with moto's IDs to the local AWS.
func (g *gateway) localJSON(ctx context.Context, service, target string, input any) ([]byte, error) {
	body, err := json.Marshal(input)
	if err != nil {
		return nil, err
	}
	return g.request(ctx, g.system.AWS.URL(), service, target, g.translate(string(body)))
}

// localQuery is localJSON for the query protocols. It sends only the parameters that begin with one of the prefixes.
func (g *gateway) localQuery(ctx context.Context, service string, form url.Values, prefixes ...string) ([]byte, error) {
	sent := url.Values{"Action": form["Action"], "Version": form["Version"]}
	for name := range form {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			sent.Set(name, g.translate(form.Get(name)))
		}
	}
	return g.request(ctx, g.system.AWS.URL(), service, "", sent.Encode())
}

// field returns the first text with a name in a response in JSON or XML, "" if there is none.
func field(response []byte, name string) string {
	match := regexp.MustCompile(`(?:"` + name + `": ?"|<` + name + `>)([^"<]*)`).FindSubmatch(response)
	if match == nil {
		return ""
	}
	return string(match[1])
}
