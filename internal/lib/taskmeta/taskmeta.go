// Package taskmeta reads the ECS task metadata endpoint, version 4.
package taskmeta

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
)

// EnvironmentVariable is the variable with the endpoint's URL in a container.
const EnvironmentVariable = "ECS_CONTAINER_METADATA_URI_V4"

const (
	timeout  = 5 * time.Second // the endpoint is on the same machine
	maxBytes = 1 << 20
)

// States of a container.
const (
	Running   = "RUNNING"
	Stopped   = "STOPPED"
	Healthy   = "HEALTHY"
	Unhealthy = "UNHEALTHY"
)

// Client reads from one endpoint. It is safe for concurrent use.
type Client struct {
	URI  string       // the base, from EnvironmentVariable
	HTTP *http.Client // nil is http.DefaultClient
}

// FromEnv returns the client for the endpoint in EnvironmentVariable, or errs.Invalid.
func FromEnv(lookup func(string) string) (*Client, error) {
	uri := lookup(EnvironmentVariable)
	if uri == "" {
		return nil, errs.Errorf(errs.Invalid, "%s env var not set: this command must run in an ECS task", EnvironmentVariable)
	}
	direct := &http.Client{Transport: &http.Transport{}} // HTTP proxies cannot reach the link-local address
	return &Client{URI: strings.TrimSuffix(uri, "/"), HTTP: direct}, nil
}

// Task is the metadata of a task.
type Task struct {
	Cluster            string // a name or an ARN
	TaskARN            string
	Family             string
	Revision           string
	ServiceName        string // of the ECS service; empty for a standalone task, and with older ECS agents
	DesiredStatus      string
	KnownStatus        string
	AvailabilityZone   string // a name, which AWS maps to zones differently in each account
	AvailabilityZoneID string // such as use1-az4; empty with older ECS agents
	LaunchType         string
	Containers         []Container // without containers that have not started
	Limits             Limits
}

// Started returns when the first container started, or the zero time if that is unknown.
func (t *Task) Started() (first time.Time) {
	for _, c := range t.Containers {
		started, err := time.Parse(time.RFC3339, c.StartedAt)
		if err == nil && !started.IsZero() && (first.IsZero() || started.Before(first)) {
			first = started
		}
	}
	return first
}

// Limits are the limits of all containers of a task together.
type Limits struct {
	CPU    float64 // vCPUs, not the CPU units of a task definition; 0 without a limit
	Memory float64 // MiB; 0 without a limit
}

// Container is one container of a task.
type Container struct {
	Name          string
	Image         string
	Type          string // NORMAL for containers of the task definition
	DesiredStatus string
	KnownStatus   string
	StartedAt     string // RFC 3339
	RestartCount  int    // by the container's restart policy
	Health        Health
	Networks      []Network
}

// Health is the result of the container's health check.
type Health struct {
	Status      string `json:"status"` // HEALTHY, UNHEALTHY, UNKNOWN or ""
	StatusSince string `json:"statusSince"`
	ExitCode    int    `json:"exitCode"`
}

// Network is an address of a container.
type Network struct {
	NetworkMode    string
	IPv4Addresses  []string
	IPv6Addresses  []string
	PrivateDNSName string
}

// OfECS reports whether ECS has added the container: the pause container with the task's network on EC2, or the agent
// of Service Connect or GuardDuty. They stop last.
func (c *Container) OfECS() bool {
	return c.Type != "" && c.Type != "NORMAL" || strings.HasPrefix(c.Name, "~internal~") ||
		IsServiceConnect(c.Name) || strings.HasPrefix(c.Name, "aws-guardduty-agent-")
}

// IsServiceConnect reports whether a container's name is the one that ECS gives to the proxy of Service Connect.
func IsServiceConnect(container string) bool {
	return strings.HasPrefix(container, "ecs-service-connect-")
}

// LogRouter reports whether the container receives the logs of the others. ECS stops it after them. The metadata has no
// such field, so this is a guess from the image and the name.
func (c *Container) LogRouter() bool {
	return logRouter.MatchString(c.Name) || logRouter.MatchString(ResourceName(c.Image))
}

var logRouter = regexp.MustCompile(`(?i)fluent[-_]?bit|fluentd|firelens|(^|[-_])log[-_]?router`)

// IP returns the container's address, preferably IPv4, or "" without any.
func (c *Container) IP() string {
	for _, n := range c.Networks {
		if len(n.IPv4Addresses) > 0 {
			return n.IPv4Addresses[0]
		}
	}
	for _, n := range c.Networks {
		if len(n.IPv6Addresses) > 0 {
			return n.IPv6Addresses[0]
		}
	}
	return ""
}

// Task reads the metadata of the task.
func (c *Client) Task(ctx context.Context) (*Task, error) {
	var t Task
	if err := c.get(ctx, "/task", &t); err != nil {
		return nil, err
	}
	return &t, nil
}

// Container reads the metadata of the container that this process runs in.
func (c *Client) Container(ctx context.Context) (*Container, error) {
	var own Container
	if err := c.get(ctx, "", &own); err != nil {
		return nil, err
	}
	return &own, nil
}

func (c *Client) get(ctx context.Context, path string, v any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.URI+path, nil)
	if err != nil {
		return errs.Errorf(errs.Invalid, "calling metadata uri: %w", err)
	}
	client := c.HTTP
	if client == nil {
		client = http.DefaultClient
	}
	res, err := client.Do(req)
	if err != nil {
		return errs.Errorf(errs.Unavailable, "calling metadata uri: %w", err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxBytes))
	if err != nil {
		return errs.Errorf(errs.Unavailable, "reading metadata uri response body: %w", err)
	}
	if res.StatusCode == http.StatusTooManyRequests { // all tasks of an EC2 instance share a limit
		return errs.Errorf(errs.Throttled, "calling metadata uri: status %s", res.Status)
	}
	if res.StatusCode != http.StatusOK {
		return errs.Errorf(errs.Unavailable, "calling metadata uri: status %s", res.Status)
	}
	if err := json.Unmarshal(body, v); err != nil {
		return errs.Errorf(errs.Unavailable, "unmarshalling metadata uri response: %w", err)
	}
	return nil
}

// ID returns the last part of the task's ARN.
func (t *Task) ID() string { return ResourceName(t.TaskARN) }

// ResourceName returns the last part of an ARN or path: the ID of a task, or the name of a role or an ECS cluster.
func ResourceName(arn string) string { return arn[strings.LastIndexByte(arn, '/')+1:] }

// arn returns the parts of the task's ARN: arn, partition, ecs, region, account, resource.
func (t *Task) arn() []string {
	parts := strings.SplitN(t.TaskARN, ":", 6)
	if len(parts) != 6 || parts[0] != "arn" {
		return nil
	}
	return parts
}

// Region returns the AWS region of the task, or errs.Invalid for an ARN without one.
func (t *Task) Region() (string, error) {
	if parts := t.arn(); parts != nil && parts[3] != "" {
		return parts[3], nil
	}
	return "", errs.Errorf(errs.Invalid, "unable to determine AWS region from Task ARN: %q", t.TaskARN)
}

// ClusterARN returns the ARN of the task's cluster. The metadata may contain only its name.
func (t *Task) ClusterARN() (string, error) {
	if strings.HasPrefix(t.Cluster, "arn:") {
		return t.Cluster, nil
	}
	parts := t.arn()
	if parts == nil {
		return "", errs.Errorf(errs.Invalid, "unable to determine cluster ARN from Task ARN: %q", t.TaskARN)
	}
	name := t.Cluster
	if inARN := strings.Split(parts[5], "/"); len(inARN) == 3 { // task/<cluster>/<id>
		name = inARN[1]
	}
	if name == "" {
		return "", errs.Errorf(errs.Invalid, "unable to determine cluster ARN from Task ARN: %q", t.TaskARN)
	}
	return fmt.Sprintf("%s:cluster/%s", strings.Join(parts[:5], ":"), name), nil
}

// NodeIP returns the address of the task, 127.0.0.1 if the metadata has none.
func (t *Task) NodeIP() string {
	for i := range t.Containers {
		if ip := t.Containers[i].IP(); ip != "" {
			return ip
		}
	}
	return "127.0.0.1"
}

// Container returns a container by name, nil if it has not started.
func (t *Task) Container(name string) *Container {
	for i := range t.Containers {
		if t.Containers[i].Name == name {
			return &t.Containers[i]
		}
	}
	return nil
}

// Addresses returns the IPv4 and IPv6 addresses of a task. They may repeat.
func (t *Task) Addresses() (all []netip.Addr) {
	for i := range t.Containers {
		for _, n := range t.Containers[i].Networks {
			for _, text := range slices.Concat(n.IPv4Addresses, n.IPv6Addresses) {
				if addr, err := netip.ParseAddr(text); err == nil {
					all = append(all, addr)
				}
			}
		}
	}
	return all
}

// Health returns the ECS health status of a container. A missing container is unhealthy.
func (t *Task) Health(container string) string {
	if c := t.Container(container); c != nil {
		return c.Health.Status
	}
	return Unhealthy
}

// AllHealthy reports whether ECS lists each of the containers as healthy.
func (t *Task) AllHealthy(containers []string) bool {
	return !slices.ContainsFunc(containers, func(name string) bool { return t.Health(name) != Healthy })
}
