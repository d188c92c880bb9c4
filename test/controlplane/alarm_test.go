//go:build ci || release

package controlplane

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/test/support/tier"
)

// A recovery restarts the survivor's agent with a new data directory.
func TestLostMajority_AlarmGoesOn(t *testing.T) {
	tier.In(t, "release:servers")
	s := start(t)
	proxy := &api.AgentService{
		ID: "mail", Service: "mail-proxy", Kind: api.ServiceKindConnectProxy, Port: 20000,
		Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "mail"},
	}
	_, err := s.client.Catalog().Register(&api.CatalogRegistration{Node: "vm", Address: "127.0.0.1", Service: proxy}, nil)
	s.must(err)
	_, err = s.client.Raw().Write("/v1/config", map[string]any{"Kind": "service-alarm", "Name": "mail", "For": "20s"}, nil, nil)
	s.must(err)
	s.clients.Go(func() {
		failures := []callstats.Failure{{Cause: callstats.AppErrors, Failed: 60, Calls: 60, All: true}}
		report := map[string]any{"Service": "mail", "Proxy": callstats.Status{ID: "mail", Node: "vm", Failures: failures}}
		repeat(s.load, 5*time.Second, func() {
			_, _ = s.client.Raw().Write("/v1/agent/connect/calls", report, nil, nil) // the servers may be down
		})
	})
	alarmSince := func() (time.Time, error) {
		var report lasting.Report
		_, err := s.client.Raw().Query("/v1/operator/lasting-errors", &report, nil)
		for _, e := range report.Errors {
			if e.Subject == "service mail" {
				return e.Since, nil
			}
		}
		return time.Time{}, errors.Join(err, errors.New("mail has no alarm"))
	}

	var before time.Time
	s.Await("an alarm that the followers have copied", 0, func() (err error) {
		if before, err = alarmSince(); err == nil && time.Since(before) < time.Minute {
			err = errors.New("the alarm is new")
		}
		return err
	})
	leader, others := s.Leader()
	s.loseMajority(leader, others[0])
	s.Await("the same alarm", time.Minute, func() error {
		after, err := alarmSince()
		if err == nil && !after.Equal(before) {
			err = fmt.Errorf("the alarm has begun at %v, want %v", after, before)
		}
		return err
	})
	s.finish()
}
