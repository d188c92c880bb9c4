package dev

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
)

// expectedDelay is the time after which a change of an intention normally has an effect. On a busy machine it may take up to
// maxDelay, which the step reports.
const (
	expectedDelay = time.Second
	maxDelay      = 5 * time.Second
)

// Names of the services in intentions, in the demo's partition.
const (
	webName = demoNamespace + "/web"
	apiName = "default/api"
)

// keyBits has the key sizes of the CA roots during the rotations. The last size is the first root's.
var keyBits = []int{384, 521, 256}

// runMeshSteps checks calls from web to api through the proxies of both tasks.
func (w *world) runMeshSteps(ctx context.Context, web, called *service) error {
	w.report.section("web calls api through the mesh")
	return w.report.do(ctx,
		step{"both sidecars pass their checks", func(ctx context.Context) (string, error) {
			proxy := "the built-in proxy"
			if w.envoy {
				proxy = "Envoy"
			}
			return proxy, errors.Join(w.waitSidecarHealthy(ctx, web), w.waitSidecarHealthy(ctx, called))
		}},
		step{"both have mesh certificates", func(ctx context.Context) (string, error) {
			if err := errors.Join(w.awaitActiveRoot(ctx, web), w.awaitActiveRoot(ctx, called)); err != nil {
				return "", err
			}
			id, err := w.identity(ctx, web)
			return "…" + id[max(0, strings.Index(id, "/ns/")):], err
		}},
		step{"a call without a certificate fails", func(ctx context.Context) (string, error) { return called.callWithoutCertificate(ctx) }},
		step{"no intention: refused by default", func(ctx context.Context) (string, error) { return w.refusedByDefault(ctx, web, called) }},
		step{"consul intention create web api", func(ctx context.Context) (string, error) { return w.allowed(ctx, web) }},
		step{"intention create -replace -deny", func(ctx context.Context) (string, error) { return w.denyCalls(ctx, web) }},
		step{"intention create -replace -allow", func(ctx context.Context) (string, error) { return w.allowCalls(ctx, web) }},
		step{fmt.Sprintf("connect ca set-config: %d new roots", len(keyBits)), func(ctx context.Context) (string, error) { return w.rotations(ctx, web, called) }},
	)
}

// waitSidecarHealthy waits until all checks of a service's sidecar pass.
func (w *world) waitSidecarHealthy(ctx context.Context, s *service) error {
	return until(ctx, func(ctx context.Context) error {
		e, err := w.instance(ctx, s, s.name+"-sidecar-proxy")
		if err != nil {
			return err
		}
		if e == nil {
			return fmt.Errorf("the sidecar of %s is not in the catalog", s.name)
		}
		for _, c := range e.Checks {
			if c.Status != api.HealthPassing {
				return fmt.Errorf("the sidecar of %s: check %q is %s: %s", s.name, c.Name, c.Status, c.Output)
			}
		}
		return nil
	})
}

// leaf returns the leaf certificate of a service's sidecar.
func (s *service) leaf(ctx context.Context) (*x509.Certificate, error) {
	conn, err := s.dialSidecar(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0], nil
}

// dialSidecar connects to a service's sidecar without a client certificate.
func (s *service) dialSidecar(ctx context.Context) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13}} // only reads the certificate
	conn, err := d.DialContext(ctx, "tcp", s.sidecar())
	if err != nil {
		return nil, err
	}
	return conn.(*tls.Conn), nil
}

// callWithoutCertificate connects without a client certificate, and returns an error unless the sidecar refuses the connection.
func (s *service) callWithoutCertificate(ctx context.Context) (string, error) {
	conn, err := s.dialSidecar(ctx)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(callTimeout)); err != nil {
		return "", err
	}
	_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: api\r\n\r\n") // the connection may already be closed
	answer := make([]byte, 1)
	n, err := conn.Read(answer)
	var alert *net.OpError
	if n > 0 || !errors.As(err, &alert) || alert.Op != "remote error" {
		return "", fmt.Errorf("a connection without a certificate was not refused: read %d bytes, error: %v", n, err)
	}
	return alert.Err.Error(), nil
}

// root returns the active root of the mesh CA and the trust domain.
func (w *world) root(ctx context.Context) (*x509.Certificate, string, error) {
	client, err := w.consulAPI()
	if err != nil {
		return nil, "", err
	}
	list, _, err := client.Connect().CARoots(new(api.QueryOptions).WithContext(ctx))
	if err != nil {
		return nil, "", err
	}
	for _, r := range list.Roots {
		if block, _ := pem.Decode([]byte(r.RootCertPEM)); r.Active && block != nil {
			cert, err := x509.ParseCertificate(block.Bytes)
			return cert, list.TrustDomain, err
		}
	}
	return nil, "", errors.New("the mesh CA has no active root")
}

// awaitActiveRoot waits until a service's sidecar has a leaf certificate of the active root.
func (w *world) awaitActiveRoot(ctx context.Context, s *service) error {
	root, _, err := w.root(ctx)
	if err != nil {
		return err
	}
	return until(ctx, func(ctx context.Context) error {
		leaf, err := s.leaf(ctx)
		if err == nil {
			err = leaf.CheckSignatureFrom(root)
		}
		return err
	})
}

// identity returns the SPIFFE ID in the leaf certificate of a service's sidecar.
func (w *world) identity(ctx context.Context, s *service) (string, error) {
	_, domain, err := w.root(ctx)
	if err != nil {
		return "", err
	}
	leaf, err := s.leaf(ctx)
	if err != nil {
		return "", err
	}
	want := fmt.Sprintf("spiffe://%s/ap/%s/ns/%s/dc/dc1/svc/%s", domain, demoPartition, s.namespace, s.name)
	if len(leaf.URIs) != 1 || leaf.URIs[0].String() != want {
		return "", fmt.Errorf("the leaf certificate is for %v, expected %s", leaf.URIs, want)
	}
	return want, nil
}

// refusedByDefault calls api without an intention. The log or the statistics of api's sidecar prove that the call has
// reached the sidecar.
func (w *world) refusedByDefault(ctx context.Context, web, called *service) (string, error) {
	_, err := w.tools.consul(ctx, w.operator(), "intention", "check", "-partition", demoPartition, webName, apiName)
	var failed *commandError
	if !errors.As(err, &failed) || failed.code != 1 {
		return "", fmt.Errorf("consul intention check did not report Denied: %w", err)
	}
	source, err := w.identity(ctx, web)
	if err != nil {
		return "", err
	}
	answered := ""
	err = until(ctx, func(ctx context.Context) error {
		answer, err := call(ctx, newCaller(false), "http://"+web.toUpstream())
		if err == nil {
			answered = answer
			return nil
		}
		if w.envoy {
			return called.checkRejectedCaller(ctx)
		}
		if log := called.task.Log(sidecar); !strings.Contains(log, "connection refused: source="+source) {
			return fmt.Errorf("web's call did not reach api's proxy: %w\n%s", err, called.logOf(sidecar))
		}
		return nil
	})
	if answered != "" {
		return "", fmt.Errorf("api responded although no intention allows the call: %s", answered)
	}
	return "the ACL default policy is deny", err
}

// setIntention creates or replaces the intention from web to api, and returns the time of the command's output.
func (w *world) setIntention(ctx context.Context, flags ...string) (time.Time, error) {
	args := append([]string{"intention", "create", "-partition", demoPartition}, flags...)
	out, err := w.tools.runTimed(ctx, w.operator(), "consul", append(args, webName, apiName)...)
	return out.at, err
}

// allowed creates an allow intention and calls api from the application web.
func (w *world) allowed(ctx context.Context, web *service) (string, error) {
	if _, err := w.setIntention(ctx); err != nil {
		return "", err
	}
	url := "http://" + web.application() + "/api"
	if _, err := callUntil(ctx, newCaller(false), url, false); err != nil {
		return "", err
	}
	answer, err := call(ctx, newCaller(false), url)
	if err == nil && answer != "api says: Hello from api.\n" {
		err = fmt.Errorf("unexpected response from web's application: %q", answer)
	}
	return strings.TrimSpace(answer), err
}

// denyCalls replaces the intention with deny, and checks that calls over an open connection and over new connections fail.
func (w *world) denyCalls(ctx context.Context, web *service) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	url := "http://" + web.toUpstream()
	held, fresh := newCaller(true), newCaller(false)
	defer held.CloseIdleConnections()
	if _, err := call(ctx, held, url); err != nil {
		return "", err
	}
	type end struct {
		at  time.Time
		err error
	}
	heldEnds, freshEnds := make(chan end, 1), make(chan end, 1)
	go func() {
		at, err := callUntil(ctx, held, url, true)
		heldEnds <- end{at, err}
	}()
	go func() {
		at, err := callUntil(ctx, fresh, url, true)
		freshEnds <- end{at, err}
	}()
	began := time.Now()
	said, err := w.setIntention(ctx, "-replace", "-deny")
	if err != nil {
		cancel()
	}
	h, f := <-heldEnds, <-freshEnds
	if err = errors.Join(err, h.err, f.err); err != nil {
		return "", err
	}
	if h.at.Before(began) || f.at.Before(began) {
		return "", errors.New("calls failed before the intention was changed to deny")
	}
	const more = 10
	for range more {
		if answer, err := call(ctx, fresh, url); err == nil {
			return "", fmt.Errorf("api responded after the call was denied: %s", answer)
		}
	}
	return within("connections close", said, h.at, f.at)
}

// allowCalls replaces the intention with allow.
func (w *world) allowCalls(ctx context.Context, web *service) (string, error) {
	said, err := w.setIntention(ctx, "-replace", "-allow")
	if err != nil {
		return "", err
	}
	at, err := callUntil(ctx, newCaller(false), "http://"+web.toUpstream(), false)
	if err != nil {
		return "", err
	}
	return within("api responds", said, at)
}

// within describes the time from said to the last event in happened, with an error if the time exceeds maxDelay.
func within(what string, said time.Time, happened ...time.Time) (string, error) {
	took := slices.MaxFunc(happened, time.Time.Compare).Sub(said)
	switch {
	case took > maxDelay:
		return "", fmt.Errorf("the change took %s; expected at most %v", formatDuration(took), maxDelay)
	case took > expectedDelay:
		return "this machine is busy: " + formatDuration(took), nil
	case took <= 0:
		return what + " immediately", nil
	}
	return what + " in " + formatDuration(took), nil
}

// rotations rotates the root of the mesh CA several times while web calls api continuously.
func (w *world) rotations(ctx context.Context, web, called *service) (string, error) {
	const callers, some = 3, 20
	calls := startTraffic(ctx, "http://"+web.toUpstream(), callers)
	var err error
	for _, bits := range keyBits {
		if err = w.rotate(ctx, bits, web, called); err != nil {
			break
		}
		before := calls.calls.Load()
		err = until(ctx, func(context.Context) error {
			if calls.calls.Load() < before+some {
				return errors.New("the test calls from web to api have stopped")
			}
			return nil
		})
		if err != nil {
			break
		}
	}
	if err = errors.Join(err, calls.end()); err != nil {
		return "", err
	}
	return fmt.Sprintf("%d calls, 0 failed", calls.calls.Load()), nil
}

// rotate creates a root with a key size, and waits until both sidecars have leaf certificates of that root.
func (w *world) rotate(ctx context.Context, bits int, both ...*service) error {
	before, _, err := w.root(ctx)
	if err != nil {
		return err
	}
	text, err := w.tools.consul(ctx, w.operator(), "connect", "ca", "get-config")
	if err != nil {
		return err
	}
	var config struct {
		Provider string
		Config   map[string]any
	}
	if err := json.Unmarshal([]byte(text), &config); err != nil {
		return err
	}
	config.Config["PrivateKeyType"], config.Config["PrivateKeyBits"] = "ec", bits
	next, err := json.Marshal(config)
	if err != nil {
		return err
	}
	file := w.file("mesh-ca.json")
	if err := os.WriteFile(file, next, 0o600); err != nil {
		return err
	}
	if _, err := w.tools.consul(ctx, w.operator(), "connect", "ca", "set-config", "-config-file", file); err != nil {
		return err
	}
	after, _, err := w.root(ctx)
	if err == nil && after.Equal(before) {
		err = errors.New("the CA root did not change")
	}
	for _, s := range both {
		if err == nil {
			err = w.awaitActiveRoot(ctx, s)
		}
	}
	return err
}
