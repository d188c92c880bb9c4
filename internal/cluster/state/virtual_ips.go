package state

import (
	"crypto/sha256"
	"encoding/binary"
	"net/netip"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Virtual IPs are numbered from 1, for 240.0.0.1, to 255.255.255.254.
const (
	virtualBase = 240 << 24
	virtualMost = 1<<28 - 2
)

func virtualIPAt(v *catalog.VirtualIP) (tenancy.Scope, string) { return v.Scope, v.Name }

var (
	virtualAddresses = store.Unique("address", func(v *catalog.VirtualIP, add func(tenancy.Scope, string)) {
		add(store.Global, v.Address)
	})

	virtualIPs = stored(65, &resource[catalog.VirtualIP]{
		at:      virtualIPAt,
		rows:    store.NewTable("virtual-ips", virtualIPAt, virtualAddresses),
		indexes: func(v *catalog.VirtualIP) (*uint64, *uint64) { return &v.CreateIndex, &v.ModifyIndex },
	})

	// TableVirtualIPs is the table of virtual IPs.
	TableVirtualIPs = virtualIPs.table
)

// VirtualIP returns the virtual IP of a service in the mesh.
func (tx *Tx) VirtualIP(ws memdb.WatchSet, s tenancy.Scope, service string) (*catalog.VirtualIP, error) {
	return virtualIPs.rows.Get(tx.db, ws, s, fold(service))
}

// VirtualIPs returns the virtual IPs of all services of s, which may be the wildcard namespace.
func (tx *Tx) VirtualIPs(ws memdb.WatchSet, s tenancy.Scope) ([]*catalog.VirtualIP, error) {
	return virtualIPs.rows.List(tx.db, ws, s)
}

// KeptVirtualIPs returns the virtual IPs of all partitions that were set by KeepVirtualIP.
func (tx *Tx) KeptVirtualIPs() ([]*catalog.VirtualIP, error) {
	all, err := virtualIPs.rows.All(tx.db)
	if err != nil {
		return nil, err
	}
	var kept []*catalog.VirtualIP
	for v := range all {
		if v.Kept {
			kept = append(kept, v)
		}
	}
	return kept, nil
}

// AssignVirtualIP assigns a virtual IP to a service with instances, as PutInstance does for services in the mesh. It ends
// with the last instance.
func (tx *Tx) AssignVirtualIP(s tenancy.Scope, service string) error {
	_, err := tx.assignVirtualIP(s, service)
	return err
}

// assignVirtualIP returns the virtual IP of a service. A service without one gets the first free address from the
// number derived from its name. Before DeriveVirtualIPs was called, numbers are assigned in order.
func (tx *Tx) assignVirtualIP(s tenancy.Scope, service string) (string, error) {
	old, err := tx.VirtualIP(nil, s, service)
	if err != nil {
		return "", err
	}
	if old != nil {
		return old.Address, nil
	}
	m := tx.meta()
	number := m.virtualIP
	if m.derivedIPs {
		number = virtualNumber(s, fold(service))
	}
	for range virtualMost {
		number = number%virtualMost + 1
		address := virtualAddress(number)
		taken, err := virtualIPs.rows.One(tx.db, nil, virtualAddresses, store.Global, address)
		if err != nil {
			return "", err
		}
		if taken != nil {
			continue
		}
		if !m.derivedIPs {
			m.virtualIP = number
			if err := tx.putMeta(m); err != nil {
				return "", err
			}
		}
		return address, virtualIPs.put(tx, catalog.VirtualIP{Name: fold(service), Address: address, Scope: s})
	}
	return "", errs.New(errs.Unavailable, "no virtual IP is free")
}

// virtualNumber derives a number from a service's name. The result has to be the same on all servers and in all later
// releases.
func virtualNumber(s tenancy.Scope, service string) uint64 {
	sum := sha256.Sum256([]byte(s.Partition + "/" + s.Namespace + "/" + service))
	return binary.BigEndian.Uint64(sum[:]) % virtualMost
}

// DeriveVirtualIPs switches to virtual IPs that are derived from service names. Existing addresses do not change.
func (tx *Tx) DeriveVirtualIPs() error {
	m := tx.meta()
	m.derivedIPs = true
	return tx.putMeta(m)
}

// DerivesVirtualIPs reports whether DeriveVirtualIPs was called.
func (tx *Tx) DerivesVirtualIPs() bool { return tx.meta().derivedIPs }

func virtualAddress(number uint64) string {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], virtualBase+uint32(number))
	return netip.AddrFrom4(b).String()
}

// KeepVirtualIP assigns a virtual IP to a service, with or without instances, until DropVirtualIP.
func (tx *Tx) KeepVirtualIP(s tenancy.Scope, service string) error {
	return tx.setVirtualIPKept(s, service, true)
}

// DropVirtualIP reverts KeepVirtualIP.
func (tx *Tx) DropVirtualIP(s tenancy.Scope, service string) error {
	if err := tx.setVirtualIPKept(s, service, false); err != nil {
		return err
	}
	return tx.releaseVirtualIP(s, service)
}

func (tx *Tx) setVirtualIPKept(s tenancy.Scope, service string, kept bool) error {
	if kept {
		if _, err := tx.assignVirtualIP(s, service); err != nil {
			return err
		}
	}
	old, err := tx.VirtualIP(nil, s, service)
	if err != nil || old == nil {
		return err
	}
	next := *old
	next.Kept = kept
	return virtualIPs.put(tx, next)
}

// releaseVirtualIP removes the virtual IP of a service without instances and sidecars, unless KeepVirtualIP was called.
func (tx *Tx) releaseVirtualIP(s tenancy.Scope, service string) error {
	old, err := tx.VirtualIP(nil, s, service)
	if err != nil || old == nil || old.Kept {
		return err
	}
	for _, ix := range []*store.Index[catalog.Instance]{instancesByService, instancesByConnect} {
		left, err := instances.rows.Has(tx.db, ix, s, fold(service))
		if err != nil || left {
			return err
		}
	}
	return virtualIPs.remove(tx, s, fold(service))
}
