package operator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
)

const (
	aliveTTL      = time.Minute
	aliveInterval = aliveTTL / 3
	lockRetry     = 5 * time.Second
)

// saver saves snapshots at intervals while it holds a lock.
type saver struct {
	snapshotSettings
	env    *command.Env
	client *api.Client
	read   *api.QueryOptions
	to     snapshotStorage
	log    snapshotLog
	id     string    // of the agent's own service
	next   time.Time // of the next snapshot, also in another session
}

// runIn saves snapshots until ctx or the session ends, and logs out. Without an interval it saves one.
func (s *saver) runIn(ctx context.Context, in *session) error {
	if !in.end.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, in.end)
		defer cancel()
	}
	s.client = in.client
	defer func() {
		if err := in.logout(); err != nil {
			s.log.warnf("The token of the login is not removed: %v", err)
		}
	}()
	if s.Interval == 0 {
		return s.save(ctx)
	}
	return s.run(ctx)
}

// run saves snapshots until ctx ends.
func (s *saver) run(ctx context.Context) error {
	remove, err := s.register(ctx)
	if err != nil {
		return command.Errorf("Error registering service %q: %w", s.Service, err)
	}
	defer remove()
	s.log.infof("Snapshot agent running")
	for ctx.Err() == nil {
		if err := s.lead(ctx); err != nil {
			s.log.error(err)
		}
		backoff.For(ctx, lockRetry)
	}
	return nil
}

func (s *saver) aliveCheck() string  { return s.id + "-alive" }
func (s *saver) savingCheck() string { return s.id + "-saving" }

// register registers the service of this agent, and keeps its check passing until ctx ends.
func (s *saver) register(ctx context.Context) (remove func(), err error) {
	agent := s.client.Agent()
	host, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	err = agent.ServiceRegister(&api.AgentServiceRegistration{
		ID: s.id, Name: s.Service, Meta: map[string]string{"host": host},
		Checks: api.AgentServiceChecks{{
			CheckID: s.aliveCheck(), Name: "Consul Snapshot Agent Alive", TTL: aliveTTL.String(), Status: api.HealthPassing,
			DeregisterCriticalServiceAfter: s.DeregisterAfter.String(),
		}},
	})
	if err != nil {
		return nil, err
	}
	go func() {
		for backoff.For(ctx, aliveInterval) {
			if err := agent.UpdateTTL(s.aliveCheck(), "", api.HealthPassing); err != nil {
				s.log.warnf("Health is not updated: %v", err)
			}
		}
	}()
	return func() {
		if err := agent.ServiceDeregister(s.id); err != nil {
			s.log.warnf("Service %s is not removed: %v", s.id, err)
		}
	}, nil
}

// lead waits for the lock and saves snapshots until the lock is lost, ctx ends, or too many snapshots have failed.
func (s *saver) lead(ctx context.Context) error {
	lock, err := s.client.LockOpts(&api.LockOptions{
		Key: s.LockKey, SessionName: "Consul Snapshot Agent", MonitorRetries: 5, MonitorRetryTime: 2 * time.Second,
	})
	if err != nil {
		return err
	}
	s.log.infof("Waiting to obtain leadership...")
	lost, err := lock.Lock(ctx.Done())
	if err != nil || lost == nil {
		return err
	}
	defer func() {
		if err := lock.Unlock(); err != nil && !errors.Is(err, api.ErrLockNotHeld) {
			s.log.warnf("The lock is not released: %v", err)
		}
	}()
	s.log.infof("Obtained leadership")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-lost:
			cancel()
		case <-ctx.Done():
		}
	}()
	defer s.reportSaving("")
	for failures := 0; ; {
		if !backoff.For(ctx, time.Until(s.next)) {
			return nil
		}
		err := s.save(ctx)
		s.next = time.Now().Add(s.Interval)
		if err == nil {
			failures = 0
			s.reportSaving(api.HealthPassing)
		} else {
			failures++
			s.log.error(err)
			s.reportSaving(api.HealthCritical)
		}
		if failures >= s.MaxFailures {
			s.next = time.Time{}
			return fmt.Errorf("%d snapshots in a row failed, another agent may try", failures)
		}
	}
}

// reportSaving sets the check that the agent with the lock has; "" removes it.
func (s *saver) reportSaving(status string) {
	agent, err := s.client.Agent(), error(nil)
	if status == "" {
		err = agent.CheckDeregister(s.savingCheck())
	} else {
		err = agent.CheckRegister(&api.AgentCheckRegistration{
			ID: s.savingCheck(), Name: "Consul Snapshot Agent Saving Snapshots", ServiceID: s.id,
			AgentServiceCheck: api.AgentServiceCheck{TTL: (2*s.Interval + snapshotTimeout).String(), Status: status},
		})
	}
	if err != nil {
		s.log.warnf("Health is not updated: %v", err)
	}
}

// save saves one snapshot and removes old ones.
func (s *saver) save(ctx context.Context) error {
	id := time.Now().UnixNano()
	err := s.to.put(ctx, id, func(file string) error {
		_, err := saveSnapshot(s.env, s.client, s.read.WithContext(ctx), file)
		return err
	})
	if err != nil {
		return command.Errorf("Error saving snapshot: %w", err)
	}
	s.log.infof("Saved snapshot %d", id)
	if s.Retain == 0 {
		return nil
	}
	saved, err := s.to.list(ctx)
	if err != nil {
		return command.Errorf("Error listing snapshots: %w", err)
	}
	for _, old := range saved[:max(0, len(saved)-s.Retain)] {
		if err := s.to.remove(ctx, old); err != nil {
			return command.Errorf("Error removing snapshot %d: %w", old, err)
		}
		s.log.infof("Removed snapshot %d", old)
	}
	return nil
}
