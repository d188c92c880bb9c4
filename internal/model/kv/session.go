package kv

import (
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Behavior for locked keys when a session ends.
const (
	Release    = "release" // unlock the keys
	DeleteKeys = "delete"  // delete the keys
)

// Bounds of a session.
const (
	DefaultLockDelay = 15 * time.Second
	MinTTL           = 10 * time.Second // unless configured
	MaxTTL           = 24 * time.Hour
)

// Session ties locks to the health of a node. A session ends when it is destroyed, when the node or a check is deleted,
// when a check becomes critical, or when the TTL expires without a renewal. Its JSON is the API's.
type Session struct {
	ID            string
	Name          string
	Node          string
	LockDelay     time.Duration // nanoseconds
	Behavior      string        // Release or DeleteKeys
	TTL           string        // as written by the client; "" is none
	NodeChecks    []string      // node check IDs, in the partition's default namespace
	ServiceChecks []ServiceCheck
	tenancy.Scope
	CreateIndex uint64
	ModifyIndex uint64
}

// ServiceCheck names a check of a service on the session's node.
type ServiceCheck struct {
	ID        string
	Namespace string `json:",omitempty"` // "" is the session's
}

// Validate returns errs.Invalid for an invalid session; minTTL is the minimum TTL. Node and checks are not looked up.
func (s *Session) Validate(minTTL time.Duration) error {
	if s.Behavior != Release && s.Behavior != DeleteKeys {
		return errs.Errorf(errs.Invalid, "Invalid Behavior setting '%s'", s.Behavior)
	}
	if s.LockDelay < 0 {
		return errs.Errorf(errs.Invalid, "Invalid LockDelay '%d', must not be negative", s.LockDelay)
	}
	if s.TTL == "" {
		return nil
	}
	ttl, err := jsontype.ParseDuration(s.TTL)
	if err != nil {
		return errs.Errorf(errs.Invalid, "Session TTL '%s' invalid: %v", s.TTL, err)
	}
	if ttl != 0 && (ttl < minTTL || ttl > MaxTTL) {
		return errs.Errorf(errs.Invalid, "Invalid Session TTL '%d', must be between [%v=%v]", ttl, minTTL, MaxTTL)
	}
	return nil
}

// TTLDuration returns the session's TTL, 0 for none.
func (s *Session) TTLDuration() time.Duration {
	ttl, err := time.ParseDuration(s.TTL)
	if err != nil {
		return 0
	}
	return ttl
}

// CheckScope returns the scope of a service check c.
func (s *Session) CheckScope(c ServiceCheck) tenancy.Scope {
	at := s.Scope
	if c.Namespace != "" {
		at.Namespace = c.Namespace
	}
	return at
}

// DependsOn reports whether the session ends with the check with an ID in a scope.
func (s *Session) DependsOn(at tenancy.Scope, checkID string) bool {
	if at == s.PartitionRoot() && slices.Contains(s.NodeChecks, checkID) {
		return true
	}
	return slices.ContainsFunc(s.ServiceChecks, func(c ServiceCheck) bool {
		return c.ID == checkID && s.CheckScope(c) == at
	})
}
