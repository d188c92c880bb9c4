package attentionapi

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Causes of items about proxies.
const (
	Disconnected = "disconnected"
	Rejected     = "rejected"
	Hanging      = "hanging"
)

const (
	streamsTimeout = 2 * time.Second
	// reconnectDelay is the time in which proxies find another server, as after the restart of theirs.
	reconnectDelay = 18 * time.Second
)

// streams has the configuration streams of all servers.
type streams struct {
	byProxy  map[streamKey]*proxycfg.SyncStatus
	complete bool
}

// streamKey has the service too, since a client agent may open a stream with any ID.
type streamKey struct {
	instanceKey
	service string
}

func (a *API) readStreams(ctx context.Context) streams {
	ctx, cancel := context.WithTimeout(ctx, streamsTimeout)
	defer cancel()
	all, complete := a.Streams(ctx)
	found := streams{byProxy: make(map[streamKey]*proxycfg.SyncStatus, len(all)), complete: complete}
	for n := range all {
		s := &all[n]
		key := streamKey{instanceKey{s.Scope, tenancy.Fold(s.Node), s.ID}, tenancy.Fold(s.Service)}
		if found.byProxy[key] == nil || s.Rejection != "" {
			found.byProxy[key] = s
		}
	}
	return found
}

// of returns the stream of a proxy, or nil. Client agents of earlier releases do not name their node.
func (s streams) of(i *catalog.Instance) *proxycfg.SyncStatus {
	service := tenancy.Fold(i.Identity())
	return cmp.Or(s.byProxy[streamKey{keyOf(i), service}], s.byProxy[streamKey{instanceKey{i.Scope, "", i.ID}, service}])
}

// proxies reports proxies that have rejected their configuration, have lost the servers, or have a critical check.
func (l *request) proxies(c *Concern) error {
	c.partial = !l.streams.complete
	for _, i := range l.instances {
		service, stream := i.Identity(), l.streams.of(i)
		var item Item
		switch {
		case stream != nil && stream.Rejection != "":
			item = Item{
				Cause: Rejected, Headline: "Envoy of " + service + " rejected its configuration",
				What:    fmt.Sprintf("Envoy of %s in %s rejected a part of its configuration: %s", service, i.Label(), stream.Rejection),
				Remedy:  "correct or revert the setting. Envoy runs without that change, and new tasks may fail to start",
				Command: envoyCommand(i),
			}
		case stream == nil && l.streams.complete && l.expectsStream(i):
			item = Item{
				Cause: Disconnected, Headline: "A proxy of " + service + " has lost the servers", delay: reconnectDelay,
				What: fmt.Sprintf("The proxy of %s in %s has no connection to a server, "+
					"so it gets no changes of instances, intentions or certificates", service, i.Label()),
				Remedy: "read the proxy's log, and check its token and that security groups let it reach the servers. " +
					"If the task has stopped, check the controller, which deregisters it",
			}
		default:
			continue
		}
		item.Severity, item.About, item.Name, item.Scope = Failure, "service", service, i.Scope
		if item.key, item.needs = i.Node+"/"+i.ID, instanceNeeds(i.Scope, i.Node, service); l.allowed(item.needs...) {
			item.instance = item.key
			c.add(item)
		}
	}
	return l.critical(c, true)
}

// expectsStream reports whether an instance is a proxy that gets calls, and its configuration from these servers.
func (l *request) expectsStream(i *catalog.Instance) bool {
	key := keyOf(i)
	node := instanceKey{i.PartitionRoot(), key.node, ""}
	return i.Identity() != "" && l.unhealthy[key] == nil && l.unhealthy[node] == nil && !l.planned(i) &&
		(l.milestones[key].connected || i.Meta["task-id"] != "" && !strings.HasPrefix(i.ID, mirrorPrefix))
}

// envoyCommand returns the command that shows the Envoy of a task without a client agent, "" for other instances.
func envoyCommand(i *catalog.Instance) string {
	if i.Meta["task-id"] == "" || !strings.HasPrefix(i.Node, "arn:") {
		return ""
	}
	words := []string{"consul", "troubleshoot", "envoy"}
	if i.Scope != tenancy.Default {
		words = append(words, "-partition", i.Partition, "-namespace", i.Namespace)
	}
	return shellquote.Command(append(words, shellquote.Positional(i.Identity(), catalog.ShortID(i.Meta["task-id"]))...)...)
}
