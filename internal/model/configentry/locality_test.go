package configentry

import (
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestLocalityPriority_Precedence(t *testing.T) {
	near, none, unset := &PrioritizeByLocality{Mode: Failover}, &PrioritizeByLocality{Mode: "none"}, &PrioritizeByLocality{}
	for _, test := range []struct {
		name                     string
		resolver, service, proxy *PrioritizeByLocality
		want                     bool
	}{
		{"nowhere", nil, nil, nil, false},
		{"for all services", nil, nil, near, true},
		{"for a service", nil, near, nil, true},
		{"by a resolver", near, none, none, true},
		{"for all services except one", nil, none, near, false},
		{"a resolver has the last word", none, near, near, false},
		{"without a mode it is not set", unset, unset, near, true},
	} {
		find := func(k Kind, _ tenancy.Scope, _ string) (*Entry, error) {
			switch k {
			case KindServiceResolver:
				return &Entry{ServiceResolver: &ServiceResolver{PrioritizeByLocality: test.resolver}}, nil
			case KindServiceDefaults:
				return &Entry{ServiceDefaults: &ServiceDefaults{PrioritizeByLocality: test.service}}, nil
			}
			return &Entry{ProxyDefaults: &ProxyDefaults{PrioritizeByLocality: test.proxy}}, nil
		}
		if got, err := LocalityPriority(find, Service{Name: "api"}); err != nil || (got != nil) != test.want {
			t.Errorf("%s: %v, %v", test.name, got, err)
		}
	}
}
