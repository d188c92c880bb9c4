package registration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// detectOutliers enables passive health checks for callers of a service, unless configured in the service-defaults.
func (t *Catalog) detectOutliers(ctx context.Context, servers *api.Client) error {
	service, o := t.entries[0].Service.Service, t.Config.Service.NetworkResilienceConfig.OutlierDetection
	partition, namespace := t.Config.Scope()
	entry := &struct { // with the fields that the published client would drop
		api.ServiceConfigEntry
		Ports                json.RawMessage `json:",omitempty"`
		PrioritizeByLocality json.RawMessage `json:",omitempty"`
	}{}
	entry.Kind, entry.Name, entry.Partition, entry.Namespace = api.ServiceDefaults, service, partition, namespace
	q := (&api.QueryOptions{Partition: partition, Namespace: namespace}).WithContext(ctx)
	if _, err := servers.Raw().Query("/v1/config/"+api.ServiceDefaults+"/"+service, entry, q); err != nil && !aclsetup.IsMissing(err) {
		return fmt.Errorf("failed to read the service-defaults of %s: %w", service, err)
	}
	if entry.UpstreamConfig == nil {
		entry.UpstreamConfig = &api.UpstreamConfiguration{}
	}
	if entry.UpstreamConfig.Defaults == nil {
		entry.UpstreamConfig.Defaults = &api.UpstreamConfig{}
	}
	if entry.UpstreamConfig.Defaults.PassiveHealthCheck != nil {
		return nil
	}
	entry.UpstreamConfig.Defaults.PassiveHealthCheck = passiveCheck(o)
	written, _, err := servers.ConfigEntries().CAS(entry, entry.ModifyIndex, t.writeOptions(ctx))
	if err == nil && !written {
		err = errors.New("another client changed the service-defaults at the same time")
	}
	return err
}

func passiveCheck(o ecsconfig.OutlierDetection) *api.PassiveHealthCheck {
	return &api.PassiveHealthCheck{
		Interval: *or(o.Interval, 10*time.Second), MaxFailures: *or(o.MaxFailures, 5),
		EnforcingConsecutive5xx: o.EnforcingConsecutive5xx, Consecutive5xx: o.Consecutive5xx,
		EnforcingConsecutiveGatewayFailure: or(o.EnforcingConsecutiveGatewayFailure, 100), ConsecutiveGatewayFailure: o.ConsecutiveGatewayFailure,
		MaxEjectionPercent: or(o.MaxEjectionPercent, 50),
	}
}

func or[T any](given *T, otherwise T) *T {
	if given != nil {
		return given
	}
	return &otherwise
}
