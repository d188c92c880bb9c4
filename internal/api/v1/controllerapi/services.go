package controllerapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ecsstatus"
)

// Services stores the counts of ECS services.
type Services interface {
	SetECSServices(partition, cluster string, report *ecsstatus.ServiceReport) (*ecsstatus.KnownServices, error)
}

// ReportServices replaces the desired and running counts of the cluster's ECS services. The servers keep them in memory.
func (a *API) ReportServices(caller acl.Caller, c Cluster, report *ecsstatus.ServiceReport) (*ecsstatus.KnownServices, error) {
	if err := a.authorize(caller, c); err != nil {
		return nil, err
	}
	if err := report.Validate(); err != nil {
		return nil, err
	}
	return a.Services.SetECSServices(c.Partition, c.ARN, report)
}

// services handles PUT /v1/controller/services/:cluster.
func (a *API) services(r *httpserver.Request) (any, error) {
	var report ecsstatus.ServiceReport
	if err := r.DecodeReport(&report); err != nil {
		return nil, err
	}
	return a.ReportServices(r.Caller, clusterOf(r), &report)
}
