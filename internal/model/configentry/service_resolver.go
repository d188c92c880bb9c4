package configentry

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/lictor/lictor/internal/lib/jsontype"
)

// ServiceResolver selects the instances of a service for its callers.
type ServiceResolver struct {
	DefaultSubset        string                      `json:",omitempty"`
	Subsets              map[string]ResolverSubset   `json:",omitempty"`
	Redirect             *ResolverTarget             `json:",omitempty"`
	Failover             map[string]*ServiceFailover `json:",omitempty"` // by subset; "*" is for subsets without their own
	ConnectTimeout       jsontype.Duration           `json:",omitempty"`
	RequestTimeout       jsontype.Duration           `json:",omitempty"`
	PrioritizeByLocality *PrioritizeByLocality       `json:",omitempty"`
	LoadBalancer         *LoadBalancer               `json:",omitempty"`
}

// ResolverSubset are some of the instances.
type ResolverSubset struct {
	Filter      string `json:",omitempty"` // as in /v1/health/service; package discoverychain validates it
	OnlyPassing bool   `json:",omitempty"`
}

// ResolverTarget is the service of a redirect. Empty fields keep the value of the original service.
type ResolverTarget struct {
	Service       string `json:",omitempty"`
	ServiceSubset string `json:",omitempty"`
	Namespace     string `json:",omitempty"`
	Partition     string `json:",omitempty"`
	Datacenter    string `json:",omitempty"`
	Peer          string `json:",omitempty"`
	SamenessGroup string `json:",omitempty"` // a group of the resolver's partition, for a redirect
}

// ServiceFailover is where requests go while no instance is healthy.
type ServiceFailover struct {
	Service       string           `json:",omitempty"`
	ServiceSubset string           `json:",omitempty"`
	Namespace     string           `json:",omitempty"`
	Datacenters   []string         `json:",omitempty"`
	Targets       []ResolverTarget `json:",omitempty"`
	Policy        *FailoverPolicy  `json:",omitempty"`
	SamenessGroup string           `json:",omitempty"` // a group of the resolver's partition
}

// LoadBalancer is how callers choose among instances.
type LoadBalancer struct {
	Policy             string              `json:",omitempty"`
	RingHashConfig     *RingHashConfig     `json:",omitempty"`
	LeastRequestConfig *LeastRequestConfig `json:",omitempty"`
	HashPolicies       []HashPolicy        `json:",omitempty"`
}

// RingHashConfig bounds the ring of the policy ring_hash.
type RingHashConfig struct {
	MinimumRingSize int `json:",omitempty"`
	MaximumRingSize int `json:",omitempty"`
}

// LeastRequestConfig is how many instances the policy least_request compares.
type LeastRequestConfig struct {
	ChoiceCount int `json:",omitempty"`
}

// HashPolicy selects the part of a request that is hashed for load balancing.
type HashPolicy struct {
	Field        string        `json:",omitempty"` // header, cookie or query_parameter
	FieldValue   string        `json:",omitempty"` // name of the header, cookie or query parameter
	CookieConfig *CookieConfig `json:",omitempty"`
	SourceIP     bool          `json:",omitempty"`
	Terminal     bool          `json:",omitempty"` // ignore later policies if this policy has a value
}

// CookieConfig configures the cookie that clients get with the first response.
type CookieConfig struct {
	Session bool          `json:",omitempty"`
	TTL     time.Duration `json:",omitempty"` // nanoseconds in JSON
	Path    string        `json:",omitempty"`
}

func (r *ServiceResolver) normalize(*Entry) {}

func (r *ServiceResolver) check(e *Entry, wrong *problems) {
	checkServiceName(e, wrong)
	for name := range r.Subsets {
		if name == "" || !isLabel(name) {
			wrong.add("Subset %q is invalid: must be a label of DNS", name)
		}
	}
	known := func(subset string) bool { _, ok := r.Subsets[subset]; return ok }
	if r.DefaultSubset != "" && !known(r.DefaultSubset) {
		wrong.add("DefaultSubset %q is not a valid subset", r.DefaultSubset)
	}
	if r.Redirect != nil {
		if len(r.Failover) > 0 {
			wrong.add("Redirect and Failover cannot both be set")
		}
		r.Redirect.check("Redirect", wrong)
	}
	for name, f := range r.Failover {
		if name != "*" && !known(name) {
			wrong.add("Bad Failover[%q]: not a valid subset", name)
		}
		f.check(fmt.Sprintf("Bad Failover[%q]", name), wrong)
	}
	if r.ConnectTimeout < 0 || r.RequestTimeout < 0 {
		wrong.add("Bad ConnectTimeout or RequestTimeout: must not be negative")
	}
	r.PrioritizeByLocality.check(wrong)
	r.LoadBalancer.check(wrong)
}

func isLabel(name string) bool {
	return len(name) <= 63 && !strings.HasPrefix(name, "-") && !strings.HasSuffix(name, "-") &&
		!strings.ContainsFunc(name, func(c rune) bool { return (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' })
}

func (t *ResolverTarget) check(at string, wrong *problems) {
	wrong.partition(at, t.Partition)
	switch {
	case *t == ResolverTarget{}:
		wrong.add("%s is empty", at)
	case t.ServiceSubset != "" && t.Service == "":
		wrong.add("%s.ServiceSubset defined without %s.Service", at, at)
	case (t.Namespace != "" || t.Partition != "") && t.Service == "":
		wrong.add("%s: Namespace and Partition need a Service", at)
	case t.Peer != "" && (t.ServiceSubset != "" || t.Partition != "" || t.Datacenter != ""):
		wrong.add("%s: Peer cannot be set with ServiceSubset, Partition or Datacenter", at)
	case t.SamenessGroup != "" && (t.ServiceSubset != "" || t.Partition != "" || t.Datacenter != "" || t.Peer != ""):
		wrong.add("%s: SamenessGroup cannot be set with ServiceSubset, Partition, Datacenter or Peer", at)
	}
}

func (f *ServiceFailover) check(at string, wrong *problems) {
	switch {
	case len(f.Targets) > 0 && (f.Service != "" || f.ServiceSubset != "" || f.Namespace != "" || len(f.Datacenters) > 0 || f.SamenessGroup != ""):
		wrong.add("%s: Targets cannot be set with other failover options", at)
	case f.SamenessGroup != "" && len(f.Datacenters) > 0:
		wrong.add("%s: SamenessGroup cannot be set with Datacenters", at)
	case len(f.Targets) == 0 && f.Service == "" && f.ServiceSubset == "" && f.Namespace == "" && len(f.Datacenters) == 0 && f.SamenessGroup == "":
		wrong.add("%s: one of Service, ServiceSubset, Namespace, Targets, SamenessGroup, or Datacenters is required", at)
	case slices.Contains(f.Datacenters, ""):
		wrong.add("%s: found empty datacenter", at)
	}
	for i := range f.Targets {
		t := f.Targets[i]
		if t.Service == "" {
			t.Service = "x" // stands for the resolver's own service
		}
		t.check(fmt.Sprintf("%s.Targets[%d]", at, i), wrong)
		if t.SamenessGroup != "" {
			wrong.add("%s.Targets[%d]: the field for a SamenessGroup is that of the failover, beside Targets", at, i)
		}
	}
	f.Policy.check("Failover.Policy", wrong)
}

func (l *LoadBalancer) check(wrong *problems) {
	if l == nil {
		return
	}
	wrong.oneOf("LoadBalancer.Policy", l.Policy, "", "random", "round_robin", "least_request", "ring_hash", "maglev")
	if l.RingHashConfig != nil {
		if l.Policy != "ring_hash" {
			wrong.add("Bad LoadBalancer configuration. RingHashConfig specified for incompatible load balancing policy %q", l.Policy)
		}
		const most = 8 << 20 // of Envoy
		wrong.inRange("MinimumRingSize", l.RingHashConfig.MinimumRingSize, 0, most)
		wrong.inRange("MaximumRingSize", l.RingHashConfig.MaximumRingSize, 0, most)
		if most := l.RingHashConfig.MaximumRingSize; most > 0 && l.RingHashConfig.MinimumRingSize > most {
			wrong.add("MinimumRingSize must not be above MaximumRingSize")
		}
	}
	if l.LeastRequestConfig != nil {
		if l.Policy != "least_request" {
			wrong.add("Bad LoadBalancer configuration. LeastRequestConfig specified for incompatible load balancing policy %q", l.Policy)
		}
		if n := l.LeastRequestConfig.ChoiceCount; n != 0 {
			wrong.inRange("ChoiceCount", n, 2, 1<<20)
		}
	}
	if len(l.HashPolicies) > 0 && l.Policy != "ring_hash" && l.Policy != "maglev" {
		wrong.add("Bad LoadBalancer configuration. HashPolicies specified for non-hash-based Policy: %q", l.Policy)
	}
	for i := range l.HashPolicies {
		l.HashPolicies[i].check(fmt.Sprintf("Bad LoadBalancer HashPolicy[%d]", i), wrong)
	}
}

func (h *HashPolicy) check(at string, wrong *problems) {
	wrong.oneOf(at+" Field", h.Field, "", "header", "cookie", "query_parameter")
	switch {
	case h.SourceIP && (h.Field != "" || h.FieldValue != ""):
		wrong.add("%s: a single hash policy cannot hash both a source address and a %q", at, h.Field)
	case !h.SourceIP && (h.Field == "" || h.FieldValue == ""):
		wrong.add("%s: requires SourceIP, or Field with FieldValue", at)
	case h.Field == "header" && !httpguts.ValidHeaderFieldName(h.FieldValue):
		wrong.add("%s: %q is not the name of a header", at, h.FieldValue)
	}
	if c := h.CookieConfig; c != nil {
		if h.Field != "cookie" {
			wrong.add("%s: cookie_config provided for %q", at, h.Field)
		}
		if c.Session && c.TTL != 0 {
			wrong.add("%s: a session cookie cannot have an associated TTL", at)
		}
		if c.TTL < 0 {
			wrong.add("%s: TTL must not be negative", at)
		}
	}
}
