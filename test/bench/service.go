package main

import (
	"context"
	"sync"

	"github.com/lictor/lictor/internal/lib/notify"
)

// endpoints reports for each address of a service whether it gets calls.
type endpoints map[string]bool

// service is a service of simulated tasks, and what its callers know about it.
type service struct {
	name      string
	upstreams []*service
	tasks     [serviceSize]*task
	replacing [serviceSize]sync.Mutex // a long deployment replaces each task several times
	role      role

	mu       sync.Mutex       // guards views and their callers
	views    map[string]*view // by encoded resource; callers share them, so that each is decoded once
	outdated notify.Signal    // a view has lost its last caller
}

// view is a version of a service's endpoints.
type view struct {
	encoded   string
	endpoints endpoints
	callers   int
}

func newService(name string) *service { return &service{name: name, views: map[string]*view{}} }

// acquire returns the view of an encoded resource, which counts for await until it is released.
func (s *service) acquire(encoded []byte) (*view, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.views[string(encoded)]
	if v == nil {
		decoded, err := decodeEndpoints(encoded)
		if err != nil {
			return nil, err
		}
		v = &view{encoded: string(encoded), endpoints: decoded}
		s.views[v.encoded] = v
	}
	v.callers++
	return v, nil
}

// release accepts nil.
func (s *service) release(v *view) {
	if v == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if v.callers--; v.callers == 0 {
		delete(s.views, v.encoded)
		s.outdated.Notify()
	}
}

// await waits until the endpoints of all callers meet a condition.
func (s *service) await(ctx context.Context, condition func(endpoints) bool) error {
	for {
		s.mu.Lock()
		met, next := true, s.outdated.Next()
		for _, v := range s.views {
			met = met && condition(v.endpoints)
		}
		s.mu.Unlock()
		if met {
			return nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// isCurrent reports whether e has the running tasks as healthy, and no others.
func (s *service) isCurrent(e endpoints) bool {
	for _, t := range s.tasks {
		if !e[t.ip] {
			return false
		}
	}
	return len(e) == len(s.tasks)
}
