package dev

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// runAgentTask runs a task with a client agent, from start to end. The task calls api.
func (w *world) runAgentTask(ctx context.Context) error {
	w.report.section("The task shop, with a client agent as in Consul's guide")
	if err := w.report.do(ctx, step{"task-definition -kind client", w.defineShop}); err != nil {
		return err
	}
	s := w.shop
	steps := append([]step{
		{"the client agent logs in and joins", func(ctx context.Context) (string, error) {
			if err := w.startServices(s); err != nil {
				return "", err
			}
			return "certificate from auto_encrypt", s.await(ctx, consulClient, taskdef.ConditionHealthy)
		}},
		{"consul members: alive", w.member("alive")},
		{"consul-ecs mesh-init: registration", func(ctx context.Context) (string, error) {
			return "exit code 0", s.await(ctx, meshInit, taskdef.ConditionSuccess)
		}},
		{"consul-ecs health-sync sets checks", func(ctx context.Context) (string, error) {
			return "they are passing", errors.Join(w.synced(ctx, s, "passing"), w.waitSidecarHealthy(ctx, s))
		}},
	}, w.tokenSteps(s)...)
	return w.report.do(ctx, append(steps,
		step{"consul intention create shop api", w.allowShop},
		step{"SIGTERM to the task", func(ctx context.Context) (string, error) { return stopServices(ctx, s) }},
		step{"consul members: left", w.member("left")},
		step{"service, node and tokens are gone", func(ctx context.Context) (string, error) {
			for _, sink := range []string{s.clientToken(), s.serviceToken()} {
				_, err := w.tools.consul(ctx, nil, w.on(sink, "acl", "token", "read", "-self")...)
				if _, err := refusedWith(err, "403", "ACL not found"); err != nil {
					return "", err
				}
			}
			return "refused: 403 ACL not found", errors.Join(w.waitDeregistered(ctx, s), w.checkTokensRemoved(ctx, s))
		}},
	)...)
}

// defineShop creates the task definition of shop.
func (w *world) defineShop(ctx context.Context) (proof string, err error) {
	args := []string{"-kind", "client", "-gossip-key-secret", secretPrefix + "consul-gossip-key", "-consul-image=consul", "-envoy-image=envoy"}
	for _, addr := range w.joinAddrs() {
		args = append(args, "-retry-join", addr)
	}
	if w.shop, err = w.createDefinition(ctx, "shop", "default", "api.default", args...); err != nil {
		return "", err
	}
	w.shop.env = []string{"CONSUL_HTTP_ADDR=" + w.shop.agent(), "CONSUL_GRPC_ADDR=" + loopback(w.shop.grpc)}
	return containersOf(w.shop), nil
}

// allowShop creates an allow intention and calls api from the application shop.
func (w *world) allowShop(ctx context.Context) (string, error) {
	out, err := w.tools.runTimed(ctx, w.operator(), "consul", "intention", "create", "-partition", demoPartition, "default/shop", apiName)
	if err != nil {
		return "", err
	}
	responded, err := callUntil(ctx, newCaller(false), "http://"+w.shop.application()+"/api", false)
	if err != nil {
		return "", err
	}
	return within("api responds", out.at, responded)
}

// member waits until shop's agent has a status in the member list.
func (w *world) member(status string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		return "lists the task's agent", until(ctx, func(ctx context.Context) error {
			out, err := w.tools.consul(ctx, w.operator(), "members")
			if err == nil && !isMember(out, w.shop.task.ID, status) {
				err = fmt.Errorf("the agent of shop is not %s:\n%s", status, out)
			}
			return err
		})
	}
}

func isMember(members, name, status string) bool {
	for line := range strings.Lines(members) {
		if strings.HasPrefix(line, name) && strings.Contains(line, status) && strings.Contains(line, demoPartition) {
			return true
		}
	}
	return false
}
