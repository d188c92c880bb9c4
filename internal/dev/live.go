package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/model/demo"
)

// The calls that web and shop make until lictor dev ends.
const (
	webInterval  = 200 * time.Millisecond
	shopInterval = 500 * time.Millisecond
	liveTimeout  = 2 * time.Second
)

// firstRequests is the number of reported requests from which the web UI has rates and latencies to show.
const firstRequests = 10

// startTasks starts tasks with traffic for the user's own trials; they run until lictor dev ends.
func (w *world) startTasks(ctx context.Context) error {
	web, called := w.services[0], w.services[1]
	client, err := w.consulAPI()
	if err != nil {
		return err
	}
	w.report.section("Ready to try")
	return w.report.do(ctx,
		step{"start the controller", w.startController},
		step{"start api", func(ctx context.Context) (string, error) { // before its callers, so that no call fails
			defaults := &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: called.name, Protocol: "http"}
			if _, _, err := client.ConfigEntries().Set(defaults, new(api.WriteOptions).WithContext(ctx)); err != nil {
				return "", err
			}
			if _, err := w.tools.consul(ctx, w.terminal(), "kv", "put", demo.FaultKey, demo.None); err != nil {
				return "", err
			}
			if err := w.createECSService(ctx, called); err != nil {
				return "", err
			}
			return "its checks are passing", w.awaitHealthy(ctx, called)
		}},
		step{"start web and shop", func(ctx context.Context) (string, error) {
			w.live.Go(func() { w.watchFault(ctx, client, called) })
			if err := w.startServices(web, w.shop); err != nil {
				return "", err
			}
			if err := w.awaitHealthy(ctx, web, w.shop); err != nil {
				return "", err
			}
			return "they call api until Ctrl-C", errors.Join(w.keepCalling(ctx, web, webInterval), w.keepCalling(ctx, w.shop, shopInterval))
		}},
		step{"the proxies report the first calls", func(ctx context.Context) (string, error) {
			return "and then every 10 s", until(ctx, func(ctx context.Context) error {
				var sum struct{ Requests uint64 }
				_, err := client.Raw().Query("/v1/connect/traffic", &sum, new(api.QueryOptions).WithContext(ctx))
				if err == nil && sum.Requests < firstRequests {
					err = fmt.Errorf("the proxies have reported only %d requests", sum.Requests)
				}
				return err
			})
		}},
	)
}

// awaitHealthy waits until the checks of the services' tasks pass.
func (w *world) awaitHealthy(ctx context.Context, services ...*service) error {
	for _, s := range services {
		if err := s.await(ctx, s.name, taskdef.ConditionHealthy); err != nil {
			return err
		}
		if err := errors.Join(w.synced(ctx, s, api.HealthPassing), w.waitSidecarHealthy(ctx, s)); err != nil {
			return err
		}
	}
	return nil
}

// keepCalling waits until a service can call api, and then repeats the call in the background until ctx ends.
func (w *world) keepCalling(ctx context.Context, s *service, interval time.Duration) error {
	if _, err := callUntil(ctx, newCaller(false), s.apiURL(), false); err != nil {
		return err
	}
	w.repeatCall(ctx, s, interval)
	return nil
}

// apiURL returns the address at which the application calls api.
func (s *service) apiURL() string { return "http://" + s.application() + "/api" }

// repeatCall has a service call api in the background until ctx ends.
func (w *world) repeatCall(ctx context.Context, s *service, interval time.Duration) {
	caller := newCaller(false)
	caller.Timeout = liveTimeout
	w.live.Go(func() {
		for backoff.For(ctx, interval) {
			w.live.Go(func() { _, _ = call(ctx, caller, s.apiURL()) }) // the web UI shows the results
		}
	})
}

// watchFault applies the value of demo.FaultKey to a service, until ctx ends.
func (w *world) watchFault(ctx context.Context, client *api.Client, s *service) {
	q, current := new(api.QueryOptions).WithContext(ctx), demo.None
	var deployed uint64 // index of the key's last value that has started a deployment
	for ctx.Err() == nil {
		pair, meta, err := client.KV().Get(demo.FaultKey, q)
		if err != nil { // the user may have killed the server
			backoff.For(ctx, time.Second)
			continue
		}
		q.WaitIndex = meta.LastIndex
		fault := demo.None
		if pair != nil {
			fault = cmp.Or(strings.ToLower(strings.TrimSpace(string(pair.Value))), demo.None)
		}
		if fault == demo.Deploy {
			if pair.ModifyIndex != deployed {
				deployed = pair.ModifyIndex
				w.startBadDeployment(ctx, client, s)
			}
			fault = demo.None // the running revision has to work, or the new one is no worse
		}
		if fault != current {
			current = fault
			w.report.notice(s.setFault(fault))
		}
	}
}

// setFault switches the fault of the application, and returns a message for the user.
func (s *service) setFault(fault string) string {
	if err := os.WriteFile(s.faultFile(), []byte(fault), 0o600); err != nil {
		return fmt.Sprintf("Failed to set the fault of %s: %v", s.name, err)
	}
	switch {
	case !slices.Contains(demo.Faults(), fault):
		return fmt.Sprintf("Unknown fault %.40q, so %s works. Set %s to one of: %s.",
			fault, s.name, demo.FaultKey, strings.Join(demo.Faults(), ", "))
	case fault == demo.None:
		return s.name + " is repaired. Its figures cover a minute, and recover in that time."
	}
	return fmt.Sprintf("%s has the fault %q. See the web UI, or run lictor doctor.", s.name, fault)
}
