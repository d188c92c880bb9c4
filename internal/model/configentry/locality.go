package configentry

// OrderByLocality is the mode of FailoverPolicy that sorts the targets.
const OrderByLocality = "order-by-locality"

// FailoverPolicy is the order in which failover targets are tried.
type FailoverPolicy struct {
	Mode    string   `json:",omitempty"` // "", "sequential" or OrderByLocality
	Regions []string `json:",omitempty"` // with OrderByLocality: the order of regions other than the caller's
}

func (p *FailoverPolicy) check(field string, wrong *problems) {
	if p != nil {
		wrong.oneOf(field+".Mode", p.Mode, "", "sequential", OrderByLocality)
	}
}

func (p *FailoverPolicy) warn(field string, f *warnings) {
	f.add(p != nil && len(p.Regions) > 0 && p.Mode != OrderByLocality, field+".Regions", "it needs the Mode "+OrderByLocality)
}

// Failover is the mode of PrioritizeByLocality that prefers near instances.
const Failover = "failover"

// PrioritizeByLocality prefers instances near the caller.
type PrioritizeByLocality struct {
	Mode string `json:",omitempty"` // "", "none" or Failover
}

func (p *PrioritizeByLocality) check(wrong *problems) {
	if p != nil {
		wrong.oneOf("PrioritizeByLocality.Mode", p.Mode, "", "none", Failover)
	}
}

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
		if p.Mode == Failover {
			return p, nil
		}
		break
	}
	return nil, nil
}
