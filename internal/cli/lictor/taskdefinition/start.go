package taskdefinition

import (
	"regexp"
	"strconv"
)

// imageWithoutAwait matches the tags of releases without consul-ecs await-proxy. The Terraform module task has the same
// pattern.
var imageWithoutAwait = regexp.MustCompile(`:v?0[.]1[.][0-9]+[^/]*$`)

// planStart returns the dependencies that make the application start after its proxy, and stop before it. ECS runs the
// proxy's first health check after 5 s, so the application waits for a container that ends when the proxy is ready,
// wherever that is possible (decision 48).
func (d *decorator) planStart() []any {
	if d.Kind == sidecarKind {
		return []any{dependency{sidecar, "HEALTHY"}}
	}
	initialized := dependency{meshInit, "SUCCESS"}
	if d.Kind != dataplaneKind {
		return []any{initialized, dependency{sidecarProxy, "HEALTHY"}}
	}
	const slower = "without it, the application starts about 5 s after its proxy"
	containers := len(d.containers) + len([]string{meshInit, dataplane, healthSync})
	if d.drains() {
		containers++
	}
	switch {
	case imageWithoutAwait.MatchString(d.ConsulECSImage):
		d.note("left out container %q, because it needs consul-ecs 0.2.0 or later: %s", ready, slower)
	case containers >= maxContainers:
		d.note("left out container %q, because ECS allows only %d containers: %s", ready, maxContainers, slower)
	default:
		d.startsEarly = true
		// With SUCCESS no task would start with an older image under another tag.
		return []any{initialized, dependency{dataplane, "START"}, dependency{ready, "COMPLETE"}}
	}
	return []any{initialized, dependency{dataplane, "HEALTHY"}}
}

// ready returns the container that ends when the proxy is ready.
func (d *decorator) ready() container {
	return container{
		Name: ready, Image: d.ConsulECSImage, Command: []string{"await-proxy", "127.0.0.1:" + strconv.Itoa(d.readyPort)},
		MemoryReservation: drainMemory, DependsOn: []dependency{{dataplane, "START"}},
	}
}
