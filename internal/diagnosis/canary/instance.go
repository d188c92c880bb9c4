package canary

import (
	"slices"

	"github.com/lictor/lictor/internal/model/catalog"
)

// InstanceOf returns a registration with its checks, those of its node included, as an Instance. One that claims another task
// loses its metadata, and with it any part in a deployment.
func InstanceOf(i *catalog.Instance, checks []*catalog.Check, stopping bool) Instance {
	instance := Instance{Weight: WeightOf(&i.Service, checks), Stopping: stopping}
	if !i.ClaimsOtherTask() {
		instance.Meta = i.Meta
	}
	return instance
}

// WeightOf returns the weight that a registration has with its checks, 0 if it accepts no calls.
func WeightOf(service *catalog.Service, checks []*catalog.Check) int {
	switch catalog.WorstStatus(checks) {
	case catalog.Passing:
		return service.Weights.Passing
	case catalog.Warning:
		return service.Weights.Warning
	}
	return 0
}

// isCapacity reports whether the instance accepts calls, and will continue to.
func (i Instance) isCapacity() bool { return i.Weight > 0 && !i.Stopping }

func (i Instance) isDraining() bool { return i.Weight > 0 && i.Stopping }

// withoutStopping returns instances with the weight 0 for the stopping ones, unless no other accepts calls. It does not change them.
func withoutStopping(instances []Instance) (result []Instance, changed bool) {
	if !slices.ContainsFunc(instances, Instance.isDraining) || !slices.ContainsFunc(instances, Instance.isCapacity) {
		return instances, false
	}
	result = slices.Clone(instances)
	for n := range result {
		if result[n].Stopping {
			result[n].Weight = 0
		}
	}
	return result, true
}
