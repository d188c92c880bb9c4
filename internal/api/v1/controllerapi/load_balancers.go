package controllerapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ecsstatus"
)

// ReportLoadBalancers replaces the ports at which load balancers call the tasks of the cluster. The servers keep them in memory.
func (a *API) ReportLoadBalancers(caller acl.Caller, c Cluster, report *ecsstatus.LoadBalancerReport) error {
	if err := a.authorize(caller, c); err != nil {
		return err
	}
	if err := report.Validate(); err != nil {
		return err
	}
	return a.LoadBalancers.Set(loadbalancer.Report{LoadBalancerReport: *report, Partition: c.Partition, Cluster: c.ARN, Received: a.Time()})
}

// loadBalancers handles PUT /v1/controller/load-balancers/:cluster.
func (a *API) loadBalancers(r *httpserver.Request) (any, error) {
	var report ecsstatus.LoadBalancerReport
	if err := r.DecodeReport(&report); err != nil {
		return nil, err
	}
	return true, a.ReportLoadBalancers(r.Caller, clusterOf(r), &report)
}
