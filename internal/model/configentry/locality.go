package configentry

// OrderByLocality is the mode of FailoverPolicy that sorts the targets.
const OrderByLocality = "order-by-locality"

// FailoverPolicy is the order in which failover targets are tried.
type FailoverPolicy struct {
	// `sequential` (default) keeps the listed order. `order-by-locality` sorts the targets by their nearest instance.
	Mode string `json:",omitempty"`
	// The order of regions other than the caller's. Needs `order-by-locality`.
	Regions []string `json:",omitempty"`
}

func (p *FailoverPolicy) check(field string, wrong *problems) {
	if p != nil {
		wrong.oneOf(field+".Mode", p.Mode, "", "sequential", OrderByLocality)
	}
}

func (p *FailoverPolicy) warn(field string, f *warnings) {
	f.add(p != nil && len(p.Regions) > 0 && p.Mode != OrderByLocality, field+".Regions", "it is used only with Mode = "+OrderByLocality)
}

// The modes of PrioritizeByLocality that prefer near instances.
const (
	Failover     = "failover"     // calls leave a zone only if it has no healthy instance
	Proportional = "proportional" // they also leave a zone that has a larger part of the callers than of the instances
)

// PrioritizeByLocality prefers instances near the caller.
type PrioritizeByLocality struct {
	// `none` (default); `failover` keeps calls in the caller's zone, then its region, while an instance there is healthy; `proportional`
	// also sends calls out of a zone with a larger share of the callers than of the instances.
	Mode string `json:",omitempty"`
}

func (p *PrioritizeByLocality) check(wrong *problems) {
	if p != nil {
		wrong.oneOf("PrioritizeByLocality.Mode", p.Mode, "", "none", Failover, Proportional)
	}
}

// IsProportional reports whether p, which may be nil, has the mode Proportional.
func (p *PrioritizeByLocality) IsProportional() bool { return p != nil && p.Mode == Proportional }

// LocalityPriority returns the setting for calls of a service: from its service-resolver, then its service-defaults, then
// proxy-defaults. It returns nil if calls prefer no instances.
func LocalityPriority(find Lookup, s Service) (*PrioritizeByLocality, error) {
	resolver, err := find(KindServiceResolver, s.Scope, s.Name)
	if err != nil {
		return nil, err
	}
	service, err := find(KindServiceDefaults, s.Scope, s.Name)
	if err != nil {
		return nil, err
	}
	all, err := find(KindProxyDefaults, s.Scope, GlobalName)
	if err != nil {
		return nil, err
	}
	var levels []*PrioritizeByLocality
	if resolver != nil {
		levels = append(levels, resolver.ServiceResolver.PrioritizeByLocality)
	}
	if service != nil {
		levels = append(levels, service.ServiceDefaults.PrioritizeByLocality)
	}
	if all != nil {
		levels = append(levels, all.ProxyDefaults.PrioritizeByLocality)
	}
	for _, p := range levels {
		if p == nil || p.Mode == "" {
			continue
		}
		if p.Mode == Failover || p.Mode == Proportional {
			return p, nil
		}
		break
	}
	return nil, nil
}
