package local

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestLoad_DefinitionFiles(t *testing.T) {
	w := newWorld(t)
	w.add(`{"Name":"api"}`, "")
	web, db := ServiceDefinition{Name: "web", Check: &check.Definition{TTL: time.Minute}}, ServiceDefinition{Name: "db"}
	must(t, w.Load([]ServiceDefinition{web, db}, []check.Definition{{Name: "disk", TTL: time.Minute}, {Name: "rows", ServiceID: "db", TTL: time.Minute}}))
	w.report("service:web", "passing", "")
	web.Port = 80
	must(t, w.Load([]ServiceDefinition{web}, nil))
	var ids []string
	for _, i := range w.Services(anyone, tenancy.Default) {
		ids = append(ids, i.ID)
	}
	if got := strings.Join(ids, " "); got != "api web" || w.checkIDs() != "service:web" {
		t.Errorf("%s; %s", got, w.checkIDs())
	}
	if got := w.status("service:web"); got != catalog.Passing {
		t.Errorf("a reload made the check %s", got)
	}
}

// Earlier releases accepted these files. Invalid Envoy configuration in them is logged and ignored.
func TestLoad_InvalidEnvoyConfigFromEarlierRelease(t *testing.T) {
	w := newWorld(t)
	sidecar := &ServiceDefinition{Port: 21000}
	sidecar.Proxy = &catalog.Proxy{Config: map[string]any{"envoy_public_listener_json": "{"}}
	must(t, w.Load([]ServiceDefinition{{Name: "web", Port: 80, Connect: &ConnectDefinition{SidecarService: sidecar}}}, nil))
	if services, _, _, _ := w.Counts(); services != 2 {
		t.Errorf("%d services", services)
	}
}

func TestLoad_InvalidFile(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.SidecarPorts = Ports{21000, 21000} })
	sidecar := &ConnectDefinition{SidecarService: &ServiceDefinition{}}
	ttl := check.Definition{Name: "disk", TTL: time.Minute}
	good := []ServiceDefinition{{Name: "web", Port: 80, Connect: sidecar}, {Name: "db", Check: &check.Definition{TTL: time.Minute}}}
	must(t, w.Load(good, []check.Definition{ttl}))
	all := func() string {
		text, err := json.Marshal([]any{w.Services(anyone, tenancy.Default), w.Checks(anyone, tenancy.Default)})
		must(t, err)
		return string(text)
	}
	before := all()
	for _, tc := range []struct {
		name    string
		service ServiceDefinition
		check   check.Definition
		want    string
		online  bool // the error depends on the state of the agent
	}{
		{name: "a key of meta", service: ServiceDefinition{Name: "bad", Meta: map[string]string{"a b": "c"}}, want: `service "bad": Invalid Service Meta: `},
		{name: "weights", service: ServiceDefinition{Name: "bad", Weights: &catalog.Weights{}}, want: `service "bad": Invalid Weights: `},
		{name: "an address", service: ServiceDefinition{Name: "bad", Address: "0.0.0.0"}, want: `service "bad": Invalid service address`},
		{name: "a namespace", service: ServiceDefinition{Name: "bad", Scope: tenancy.Scope{Namespace: "a b"}}, want: `service "bad": `},
		{name: "a partition", service: ServiceDefinition{Name: "bad", Scope: tenancy.Scope{Partition: "other"}}, want: `service "bad": request targets partition`},
		{name: "no port for a sidecar", service: ServiceDefinition{Name: "bad", Connect: sidecar}, want: `service "bad": unable to allocate port`},
		{name: "a check of a service", service: ServiceDefinition{Name: "bad", Check: &check.Definition{HTTP: "http://x"}}, want: `service "bad": Invalid check: `},
		{name: "a script", check: check.Definition{Name: "bad", Args: []string{"x"}, Interval: time.Minute}, want: `check "bad": Scripts are disabled`},
		{name: "duplicate service ID", service: ServiceDefinition{ID: "web", Name: "bad"}, want: `service "web" is defined twice`},
		{name: "duplicate check ID", check: check.Definition{CheckID: "disk", Name: "bad", TTL: time.Minute}, want: `check "disk" is defined twice`},
		{name: "a check of no service", check: check.Definition{Name: "bad", ServiceID: "none", TTL: time.Minute}, want: `check "bad": ServiceID "none" does not exist`, online: true},
		{name: "a check of a removed service", check: check.Definition{Name: "bad", ServiceID: "db", TTL: time.Minute}, want: `check "bad": ServiceID "db" does not exist`, online: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			web := good[0]
			web.Port = 81
			services, checks := []ServiceDefinition{web}, []check.Definition{ttl}
			if tc.service.Name != "" {
				services = append(services, tc.service)
			}
			if tc.check.Name != "" {
				checks = append(checks, tc.check)
			}
			if err := w.Load(services, checks); err == nil || !strings.HasPrefix(err.Error(), tc.want) {
				t.Errorf("got %v, want %s", err, tc.want)
			}
			if now := all(); now != before {
				t.Errorf("it has changed\n%s\nto\n%s", before, now)
			}
			if err := Validate(w.cfg, services, checks); (err == nil) != tc.online {
				t.Errorf("validated: %v", err)
			}
		})
	}
}

func TestLoad_ReleasesSidecarPorts(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.SidecarPorts = Ports{21000, 21001} })
	sidecar := &ConnectDefinition{SidecarService: &ServiceDefinition{}}
	for _, names := range [][]string{{"web", "db"}, {"shop", "db"}, {"db", "web"}, {"cart", "shop"}} {
		var services []ServiceDefinition
		for n, name := range names {
			services = append(services, ServiceDefinition{Name: name, Port: 80 + n, Connect: sidecar})
		}
		must(t, w.Load(services, nil))
		ports := map[int]bool{}
		for _, name := range names {
			i, err := w.Service(anyone, tenancy.Default, name+sidecarSuffix)
			must(t, err)
			ports[i.Port] = true
		}
		if !ports[21000] || !ports[21001] {
			t.Errorf("the sidecars of %s have the ports %v", names, ports)
		}
	}
	must(t, w.Load([]ServiceDefinition{{Name: "cart"}, {Name: "api", Connect: sidecar}, {Name: "shop", Connect: sidecar}}, nil))
}

// A reload or a restart keeps the reported status of checks and the maintenance mode of services in files.
func TestLoad_KeepsReportedStatusAndMaintenance(t *testing.T) {
	w := newWorld(t)
	services := []ServiceDefinition{{Name: "web", Check: &check.Definition{TTL: time.Hour}}}
	checks := []check.Definition{{Name: "disk", TTL: time.Hour}}
	load := func() { t.Helper(); must(t, w.Load(services, checks)) }
	load()
	must(t, w.RegisterCheck(anyone, check.Definition{Name: "rows", ServiceID: "web", TTL: time.Hour}, tenancy.Default, ""))
	must(t, w.MaintainService(anyone, tenancy.Default, "web", true, "repair", ""))
	statuses := func() map[string]string {
		all := map[string]string{}
		for _, c := range w.Checks(anyone, tenancy.Default) {
			all[c.CheckID] = c.Status
		}
		return all
	}
	want := map[string]string{"disk": "passing", "service:web": "passing", "rows": "passing", serviceMaintenance + "web": "critical"}
	for range 3 {
		for _, id := range []string{"disk", "service:web", "rows"} {
			w.report(id, "passing", "")
		}
		load()
		if got := statuses(); !reflect.DeepEqual(got, want) {
			t.Fatalf("after a reload: %v", got)
		}
		w.open()
		load()
		if got := statuses(); !reflect.DeepEqual(got, want) {
			t.Fatalf("after a restart: %v", got)
		}
	}
	again := checks
	checks = nil
	load()
	checks = again
	load()
	if got := w.status("disk"); got != catalog.Critical {
		t.Errorf("a check that was taken out of the files comes back %s", got)
	}
	services = nil
	w.open()
	load()
	w.open()
	services = []ServiceDefinition{{Name: "web"}}
	load()
	if got := w.checkIDs(); got != "disk" {
		t.Errorf("checks of a service that was taken out come back: %s", got)
	}
}

func TestLoad_ChangedTTL(t *testing.T) {
	now := time.Now()
	w := newWorld(t, func(c *Config) { c.Now = func() time.Time { return now }; c.Check.Now = c.Now })
	load := func(ttl time.Duration) {
		t.Helper()
		must(t, w.Load(nil, []check.Definition{{Name: "disk", TTL: ttl}}))
	}
	load(time.Hour)
	w.report("disk", "passing", "")
	for _, restart := range []struct {
		later, ttl time.Duration
		want       string
	}{
		{time.Minute, time.Minute * 10, catalog.Passing},
		{time.Minute * 5, time.Minute * 10, catalog.Passing},
		{time.Minute * 5, time.Minute * 10, catalog.Critical},
		{0, time.Hour * 2, catalog.Passing},
		{time.Hour, time.Hour * 2, catalog.Passing},
		{time.Hour, time.Hour * 2, catalog.Critical},
	} {
		now = now.Add(restart.later)
		w.open()
		load(restart.ttl)
		if got := w.status("disk"); got != restart.want {
			t.Errorf("%v after the report, with a TTL of %v: %s, want %s", restart.later, restart.ttl, got, restart.want)
		}
	}
}

// Servers reject a check with another node name together with its service.
func TestMaintenance_AfterNodeRename(t *testing.T) {
	w := newWorld(t)
	w.add(`{"ID":"web","Name":"web","Check":{"TTL":"1h"}}`, "")
	must(t, w.MaintainService(anyone, tenancy.Default, "web", true, "repair", ""))
	must(t, w.MaintainNode(anyone, true, "repair", ""))
	w.add(`{"ID":"web","Name":"shop","Check":{"TTL":"1h"}}`, "")
	for _, node := range []string{"n1", "n2"} {
		w.cfg.NodeName = node
		if node != "n1" {
			w.open()
		}
		names := map[string]string{}
		for _, c := range w.Checks(anyone, tenancy.Default) {
			names[c.CheckID] = c.Node + " " + c.ServiceName
		}
		want := map[string]string{nodeMaintenance: node + " ", serviceMaintenance + "web": node + " shop", "service:web": node + " shop"}
		if !reflect.DeepEqual(names, want) {
			t.Errorf("on %s: %v", node, names)
		}
	}
}

func TestRegister_RejectedIsNotRestored(t *testing.T) {
	w := newWorld(t)
	w.add(`{"Name":"old","Port":1,"Check":{"TTL":"1h"}}`, "")
	checks := filepath.Join(w.cfg.DataDir, checksDir)
	must(t, os.Rename(checks, checks+"-away"))
	must(t, os.WriteFile(checks, nil, 0o600)) // a file instead of the directory makes writes fail, like a full disk
	for _, definition := range []string{`{"Name":"new","Check":{"TTL":"1h"}}`, `{"Name":"old","Port":2,"Check":{"TTL":"2h"}}`} {
		if err := w.register(anyone, definition, "", false); err == nil {
			t.Error("registered: ", definition)
		}
	}
	must(t, os.Remove(checks))
	must(t, os.Rename(checks+"-away", checks))
	for _, when := range []string{"now", "after a restart"} {
		i, err := w.Service(anyone, tenancy.Default, "old")
		if all := w.Services(anyone, tenancy.Default); err != nil || i.Port != 1 || len(all) != 1 || w.checkIDs() != "service:old" {
			t.Errorf("%s: %v, checks %s, %v", when, all, w.checkIDs(), err)
		}
		w.open()
	}
}
