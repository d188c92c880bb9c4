package fsm

import (
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func revoke(name string, now time.Time) Revoke {
	service, expires := revocation.Service{Name: name, Scope: tenancy.Default}, now.Add(time.Hour)
	return Revoke{Now: now, Records: []revocation.Record{
		{Task: name, TaskServices: []revocation.Service{service}, Time: now, Expires: expires, AccessorID: "a0"},
		{Service: service, Generation: uint64(now.UnixMilli()), Enforced: 1, Time: now, Expires: expires},
	}}
}

func init() {
	extraSamples = append(extraSamples, func() ([]Command, []sample) {
		return nil, []sample{{state.VersionRevocations, revoke("web", sampleTime), false}}
	})
}
