package catalog

import (
	"cmp"
	"time"

	"github.com/lictor/lictor/internal/lib/jsontype"
)

// SentService is an instance in a request. Read-only fields are accepted and ignored, since clients may send back an
// instance as read.
type SentService struct {
	Service
	ContentHash string
	Datacenter  string
	PeerName    string
}

// SentCheck is a check in a request.
type SentCheck struct {
	Check
	Definition sentDefinition
	PeerName   string
}

// sentDefinition has durations as text or as nanoseconds.
type sentDefinition struct {
	CheckDefinition
	Interval, IntervalDuration                                             jsontype.OptionalDuration
	Timeout, TimeoutDuration                                               jsontype.OptionalDuration
	DeregisterCriticalServiceAfter, DeregisterCriticalServiceAfterDuration jsontype.OptionalDuration
	SessionName                                                            string // accepted and ignored
}

// ToCheck returns the check with its type, without read-only fields.
func (sent *SentCheck) ToCheck() Check {
	c, d := sent.Check, sent.Definition
	c.Definition = d.CheckDefinition
	c.Definition.Interval = time.Duration(cmp.Or(d.Interval, d.IntervalDuration))
	c.Definition.Timeout = time.Duration(cmp.Or(d.Timeout, d.TimeoutDuration))
	c.Definition.DeregisterCriticalServiceAfter = time.Duration(cmp.Or(d.DeregisterCriticalServiceAfter, d.DeregisterCriticalServiceAfterDuration))
	if c.Type == "" {
		c.Type = c.Definition.Type()
	}
	c.CreateIndex, c.ModifyIndex = 0, 0
	return c
}
