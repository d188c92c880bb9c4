package awslocal

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// taskMetadata is the task response of the metadata endpoint, version 4.
type taskMetadata struct {
	Cluster            string // ARN, or the name for launch type EC2
	TaskARN            string
	Family             string
	ServiceName        string `json:",omitempty"`
	Revision           string
	DesiredStatus      string
	KnownStatus        string
	Containers         []containerMetadata // started containers
	AvailabilityZone   string
	AvailabilityZoneID string
	LaunchType         string
	Limits             taskLimits `json:",omitzero"`
}

type taskLimits struct {
	CPU    float64 `json:",omitzero"` // vCPUs
	Memory int64   `json:",omitzero"` // MiB
}

type containerMetadata struct {
	DockerID      string `json:"DockerId"`
	Name          string
	DockerName    string
	Labels        map[string]string
	DesiredStatus string
	KnownStatus   string
	ExitCode      *int `json:",omitempty"`
	RestartCount  int  `json:",omitempty"`
	CreatedAt     time.Time
	StartedAt     time.Time
	FinishedAt    *time.Time `json:",omitempty"`
	Type          string
	LaunchType    string
	ContainerARN  string
	Health        *healthMetadata `json:",omitempty"`
	Networks      []network
}

type healthMetadata struct {
	Status      string     `json:"status"`
	StatusSince *time.Time `json:"statusSince,omitempty"`
	ExitCode    int        `json:"exitCode,omitempty"` // of the health check
}

type network struct {
	NetworkMode    string
	IPv4Addresses  []string
	PrivateDNSName string
}

// taskMetadata handles GET /v4/<id> for a container and GET /v4/<id>/task for its task. The ID identifies a container,
// or a task and thereby the first container.
func (s *Server) taskMetadata(path string, call *Call) (any, *apiError) {
	id, whole := strings.CutSuffix(path, "/task")
	id, number, numbered := strings.Cut(id, "-")
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.tasks[id]
	index := 0
	if numbered {
		var err error
		if index, err = strconv.Atoi(number); err != nil {
			t = nil
		}
	}
	if t == nil || t.ended || index < 0 || index >= len(t.containers) {
		return nil, newError(http.StatusNotFound, "NotFound", "V4 metadata: no such task")
	}
	call.by(principal{identity: t.role, session: t.ID})
	if whole {
		m := t.metadata()
		if service := t.service(); !s.behavior(service.arn()).NoServiceName {
			m.ServiceName = service.name
		}
		return m, nil
	}
	return t.container(index), nil
}

func (t *task) metadata() taskMetadata {
	m := taskMetadata{
		Cluster:            t.clusterARN(),
		TaskARN:            t.ARN,
		Family:             t.spec.Family,
		Revision:           strconv.Itoa(t.spec.Revision),
		DesiredStatus:      t.agentDesired(),
		KnownStatus:        t.agentStatus(),
		Containers:         []containerMetadata{},
		AvailabilityZone:   t.spec.Zone,
		AvailabilityZoneID: zoneID(t.role.account, t.spec.Region, t.spec.Zone),
		LaunchType:         t.spec.LaunchType,
		Limits:             taskLimits{CPU: float64(t.spec.CPUUnits) / 1024, Memory: t.spec.MemoryMiB},
	}
	if t.spec.LaunchType == taskdef.EC2 {
		m.Cluster = t.spec.Cluster
	}
	if t.spec.LaunchType == taskdef.EC2 {
		m.Containers = append(m.Containers, t.pause())
	}
	for i, c := range t.containers {
		if !c.started.IsZero() {
			m.Containers = append(m.Containers, t.container(i))
		}
	}
	return m
}

// zoneID returns the ID of a zone, such as usw2-az1 for us-west-2a. As in AWS, the mapping depends on the account.
func zoneID(account, region, zone string) string {
	parts := strings.Split(region, "-")
	prefix := parts[0]
	for _, part := range parts[1:] {
		prefix += part[:min(1, len(part))]
	}
	shift := int(crc32.ChecksumIEEE([]byte(account)) % uint32(len(zones)))
	return fmt.Sprintf("%s-az%d", prefix, (strings.Index(zones, zone[len(region):])+shift)%len(zones)+1)
}

// pause returns the container that holds the network namespace of a task on EC2. The container starts first and stops
// last.
func (t *task) pause() containerMetadata {
	const name, provisioned = "~internal~ecs~pause", "RESOURCES_PROVISIONED"
	return containerMetadata{
		DockerID: t.ID + "-pause", Name: name, DockerName: name, Labels: t.labels(name), DesiredStatus: provisioned, KnownStatus: provisioned,
		CreatedAt: t.created, StartedAt: t.created, Type: "CNI_PAUSE", LaunchType: taskdef.EC2, Networks: t.networks(),
	}
}

func (t *task) labels(container string) map[string]string {
	return map[string]string{
		"com.amazonaws.ecs.cluster":                 t.clusterARN(),
		"com.amazonaws.ecs.container-name":          container,
		"com.amazonaws.ecs.task-arn":                t.ARN,
		"com.amazonaws.ecs.task-definition-family":  t.spec.Family,
		"com.amazonaws.ecs.task-definition-version": strconv.Itoa(t.spec.Revision),
	}
}

func (t *task) networks() []network {
	return []network{{NetworkMode: "awsvpc", IPv4Addresses: []string{t.spec.IPv4}, PrivateDNSName: Hostname(t.spec.IPv4, t.spec.Region)}}
}

func (t *task) clusterARN() string {
	return "arn:aws:ecs:" + t.spec.Region + ":" + t.role.account + ":cluster/" + t.spec.Cluster
}

func (t *task) runtimeID(i int) string { return fmt.Sprintf("%s-%010d", t.ID, i) }

func (t *task) containerARN(i int) string {
	return fmt.Sprintf("arn:aws:ecs:%s:%s:container/%s/%s/%s", t.spec.Region, t.role.account, t.spec.Cluster, t.ID, t.runtimeID(i))
}

func (t *task) container(i int) containerMetadata {
	c := t.containers[i]
	m := containerMetadata{
		DockerID:      t.runtimeID(i),
		Name:          c.Name,
		DockerName:    c.Name,
		Labels:        t.labels(c.Name),
		DesiredStatus: c.Desired,
		KnownStatus:   c.Known,
		RestartCount:  c.Restarts,
		CreatedAt:     t.created,
		StartedAt:     c.started,
		Type:          "NORMAL",
		LaunchType:    t.spec.LaunchType,
		ContainerARN:  t.containerARN(i),
		Networks:      t.networks(),
	}
	if c.Known == Stopped {
		m.ExitCode, m.FinishedAt = &c.ExitCode, &c.finished
	}
	if c.Health != "" {
		m.Health = &healthMetadata{Status: c.Health, StatusSince: &c.healthSince}
		if c.Health == Unhealthy {
			m.Health.ExitCode = 1
		}
	}
	return m
}

// Hostname returns the private DNS name for an address in a region, which is also the host name of the task.
func Hostname(ipv4, region string) string {
	return "ip-" + strings.ReplaceAll(ipv4, ".", "-") + "." + region + ".compute.internal"
}

// ordered returns the tasks in the order of their start. The caller holds s.mu.
func (s *Server) ordered() []*task {
	all := make([]*task, 0, len(s.tasks))
	for _, t := range s.tasks {
		all = append(all, t)
	}
	slices.SortFunc(all, func(a, b *task) int { return int(a.sequence) - int(b.sequence) })
	return all
}
