package connect

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/aws/smithy-go"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/errs"
)

// apiPort is the port of a server to which a tunnel leads.
const apiPort = 8500

// channel is an open session to one server, with its plugin.
type channel struct {
	task    *serverTask
	session *session
	plugin  *pluginProcess
	state   serverState
}

// serverState is the result of a request through a channel. A greater one is better.
type serverState int

const (
	silent serverState = iota
	leaderless
	working
)

func (s serverState) String() string {
	return map[serverState]string{silent: "its API does not respond", leaderless: "it has no leader", working: "it works"}[s]
}

// chooseChannel returns a channel to the first server that works, and why it has skipped others. If none works, it takes the best:
// a cluster without a leader can only be repaired through a tunnel.
func (a *account) chooseChannel(ctx context.Context, tasks []*serverTask) (_ *channel, skipped []string, _ error) {
	var best *channel
	for i, task := range tasks {
		timeout := a.timeouts.open
		if i == len(tasks)-1 && best == nil {
			timeout = a.timeouts.openLast
		}
		c, err := a.openChannel(ctx, task, timeout)
		if err != nil && affectsAllServers(ctx, err) {
			a.closeChannel(ctx, best)
			return nil, nil, err
		}
		if err != nil {
			skipped = append(skipped, fmt.Sprintf("task %s: %v", task.id(), err))
			continue
		}

		if best == nil || c.state > best.state {
			best, c = c, best
		}
		if c != nil {
			skipped = append(skipped, fmt.Sprintf("task %s: %v", c.task.id(), c.state))
			a.closeChannel(ctx, c)
		}
		if best.state == working {
			break
		}
	}
	if best == nil {
		return nil, nil, fmt.Errorf("no server accepts a session:\n  %s\nA server gets a new agent for ECS Exec only with a new task. "+
			"To replace the tasks one at a time, run: %s\nNew tasks need a route to the endpoint ssmmessages too. "+
			"Meanwhile, a machine in the VPC can use lictor login -http-addr",
			strings.Join(skipped, "\n  "), tasks[0].replaceCommand(a.config.Region))
	}
	return best, skipped, nil
}

// affectsAllServers reports whether another server would fail as one has with err.
func affectsAllServers(ctx context.Context, err error) bool {
	if ctx.Err() != nil || errors.Is(err, errOldPlugin) {
		return true
	}
	if errors.Is(err, errNotOpened) || lacksAgent(err) {
		return false
	}
	_, responded := errors.AsType[smithy.APIError](err)
	return !responded || errs.KindOf(err) == errs.Denied
}

// lacksAgent reports whether StartSession has failed because the container's agent for ECS Exec is not connected.
func lacksAgent(err error) bool {
	failure, ok := errors.AsType[smithy.APIError](err)
	return ok && (failure.ErrorCode() == "TargetNotConnected" || failure.ErrorCode() == "InvalidTarget")
}

func (a *account) openChannel(ctx context.Context, task *serverTask, timeout time.Duration) (*channel, error) {
	reserved, err := listenLocal(0)
	if err != nil {
		return nil, err
	}
	s, err := a.startSession(ctx, task, portOf(reserved))
	if err != nil {
		_ = reserved.Close()
		return nil, err
	}
	p, err := a.startPlugin(s, reserved)
	if err != nil {
		a.terminateSession(ctx, s)
		return nil, err
	}

	c := &channel{task: task, session: s, plugin: p}
	err = p.awaitPort(ctx, timeout)
	if err == nil {
		c.state, err = a.probe(ctx, p.address)
	}
	if err != nil {
		a.closeChannel(ctx, c)
		return nil, err
	}
	return c, nil
}

// probe requests the leader, which needs no token. An open port proves nothing: the plugin accepts connections that lead nowhere.
func (a *account) probe(ctx context.Context, address string) (serverState, error) {
	server, err := serverAt(address)
	if err != nil {
		return silent, err
	}
	limited, cancel := context.WithTimeout(ctx, a.timeouts.probe)
	defer cancel()
	var leader string
	err = server.Call(limited, "/v1/status/leader?stale", "", nil, &leader)

	response, responded := errors.AsType[api.StatusError](err)
	switch {
	case err != nil && !responded:
		return silent, context.Cause(ctx)
	case err == nil && leader == "", response.Code >= http.StatusInternalServerError:
		return leaderless, nil
	}
	return working, nil
}

func serverAt(address string) (*logins.Server, error) {
	return logins.NewServer(api.Config{Scheme: "http", Address: address, Transport: &http.Transport{}})
}

// closeChannel ends the plugin and the session. c may be nil.
func (a *account) closeChannel(ctx context.Context, c *channel) {
	if c != nil {
		c.plugin.stop()
		a.terminateSession(ctx, c.session)
	}
}
