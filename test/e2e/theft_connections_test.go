package e2e

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awscredentials "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/awsapi"
)

// createService creates an ECS service with the name of a dataplane image, and one task of api that shuts down gracefully.
func (w theftWorld) createService(t *testing.T, dataplane string) {
	t.Helper()
	definition := strings.NewReplacer(`"family": "api"`, `"family": "`+dataplane+`"`, `"image": "demo",`, `"image": "demo",
		"entryPoint": ["/consul/consul-ecs", "app-entrypoint", "-shutdown-delay", "3s"],
		"mountPoints": [{"sourceVolume": "consul_data", "containerPath": "/consul", "readOnly": true}],`,
	).Replace(w.definitionJSON(t, "api", "default", dataplane))
	operator := awscredentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, "")
	ecs, err := awsapi.New(w.ctx, aws.Config{Region: region, Credentials: operator, HTTPClient: http.DefaultClient}, "ecs", w.aws.URL())
	if err == nil {
		err = ecs.JSON(w.ctx, awsapi.ECS+"RegisterTaskDefinition", json.RawMessage(definition), new(any))
	}
	if err == nil {
		err = ecs.JSON(w.ctx, awsapi.ECS+"CreateService", map[string]any{
			"cluster": w.ecsCluster, "serviceName": dataplane, "taskDefinition": dataplane, "desiredCount": 1, "propagateTags": "TASK_DEFINITION",
		}, new(any))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// connectAs requests a leaf of a service with the management token, and connects with it from a task to each proxy of api.
func (w theftWorld) connectAs(t *testing.T, service string, from *taskrun.Task) (held []net.Conn) {
	t.Helper()
	leaf, _, err := w.api.Agent().ConnectCALeaf(service, nil)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := tls.X509KeyPair([]byte(leaf.CertPEM), []byte(leaf.PrivateKeyPEM))
	if err != nil {
		t.Fatal(err)
	}
	proxies, _, err := w.api.Catalog().Connect("api", "", &api.QueryOptions{Partition: dataplanePartition})
	if err != nil || len(proxies) != 2 {
		t.Fatalf("proxies of api = %v, %v, want 2", proxies, err)
	}
	for _, p := range proxies {
		conn, err := from.DialContext(w.ctx, "tcp", net.JoinHostPort(p.ServiceAddress, "20000"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		deadline, _ := w.ctx.Deadline()
		client := tls.Client(conn, &tls.Config{Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true})
		if err := errors.Join(conn.SetDeadline(deadline), requestOn(client)); err != nil {
			t.Fatalf("request to %s: %v", p.ServiceID, err)
		}
		held = append(held, client)
	}
	return held
}

// requestOn returns an error unless a request on an open connection gets a response.
func requestOn(conn net.Conn) error {
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: api\r\n\r\n"); err != nil {
		return err
	}
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	_, err = io.Copy(io.Discard, res.Body)
	return err
}

// redeploy checks that it is this step of the runbook that closes the connections with a leaf of the old root.
func (w theftWorld) redeploy(t *testing.T, held []net.Conn) {
	for _, conn := range held {
		if err := requestOn(conn); err != nil {
			t.Errorf("request to %s before the deployment = %v, want a response", conn.RemoteAddr(), err)
		}
	}
	w.shell(t, commandsThatNeed(t, "operate/runbooks.md", "services to redeploy"), "CLUSTER="+w.ecsCluster, "SERVICES=envoy builtin")
	for _, conn := range held {
		if err := requestOn(conn); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("request to %s after the deployment = %v, want a closed connection", conn.RemoteAddr(), err)
		}
	}
}
