package state

import (
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// addresses registers services in their order, and returns their virtual IPs.
func addresses(t *testing.T, s *Store, names ...string) map[string]string {
	t.Helper()
	all := map[string]string{}
	write(t, s, 20, func(tx *Tx) error {
		for _, name := range names {
			if err := tx.KeepVirtualIP(tenancy.Default, name); err != nil {
				return err
			}
			all[name] = must(tx.VirtualIP(nil, tenancy.Default, name)).Address
		}
		return nil
	})
	return all
}

func derived(t *testing.T) *Store {
	s := newStore(t)
	write(t, s, 15, (*Tx).DeriveVirtualIPs)
	return s
}

// Applications cache these addresses: a change of the derivation would send their connections to other services.
func TestVirtualIPs_DerivedFromNames(t *testing.T) {
	one, other := addresses(t, derived(t), "web", "api", "db"), addresses(t, derived(t), "db", "Web", "api")
	if one["web"] != "249.198.125.83" || other["Web"] != one["web"] || other["api"] != one["api"] || other["db"] != one["db"] {
		t.Errorf("after another order of registrations %v is %v", one, other)
	}
	s := derived(t)
	if a := addresses(t, s, "web"); a["web"] != one["web"] {
		t.Errorf("web has %v", a)
	}
	write(t, s, 30, func(tx *Tx) error {
		if err := tx.KeepVirtualIP(otherNS, "web"); err != nil {
			return err
		}
		if v := must(tx.VirtualIP(nil, otherNS, "web")); v.Address == one["web"] {
			t.Errorf("a service of another namespace has %s, too", v.Address)
		}
		return nil
	})
}

func TestVirtualIPs_NamesWithTheSameNumber(t *testing.T) {
	s := derived(t)
	if a := addresses(t, s, "service-11929", "service-15656"); a["service-11929"] != "255.14.208.39" || a["service-15656"] != "255.14.208.40" {
		t.Errorf("got %v", a)
	}
	write(t, s, 40, func(tx *Tx) error { return tx.DropVirtualIP(tenancy.Default, "service-11929") })
	if a := addresses(t, s, "service-15656"); a["service-15656"] != "255.14.208.40" {
		t.Errorf("the address changes when the other service is deleted: %v", a)
	}
}

func TestVirtualIPs_StoredAddresses(t *testing.T) {
	s := newStore(t)
	before := addresses(t, s, "api", "web")
	write(t, s, 25, (*Tx).DeriveVirtualIPs)
	after := addresses(t, s, "web", "api", "db")
	if before["web"] != "240.0.0.2" || after["web"] != before["web"] || after["api"] != before["api"] || after["db"] == "240.0.0.3" {
		t.Errorf("%v have become %v", before, after)
	}
}
