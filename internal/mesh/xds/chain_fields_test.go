package xds

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/test/support/tier"
)

// notRouted are the fields of routers, splitters and resolvers missing in routeEntries.
var notRouted = map[string]string{
	"Namespace": "is part of each name", "Partition": "is part of each name", "Redirect": "see the golden file of tcp", "Targets": "see the golden file of tcp",
	"Session": "is a TTL of 0", "Datacenter": "writers hear it", "Datacenters": "writers hear it", "Peer": "see the golden files of peers", "SamenessGroup": "is refused",
	"PrioritizeByLocality": "see locality_test.go", "Mode": "see locality_test.go", "Regions": "servers sort the targets",
	"SlowStart": "see load_balancer_test.go",
}

// Removing any value from the config entries of a service changes Envoy's resources or the service's instances.
func TestChain_EveryFieldHasAnEffect(t *testing.T) {
	tier.In(t, "ci:long")
	told := func(entries []string) string {
		u, err := compiled(stock(func(u *proxycfg.Upstream) { u.Protocol = proxycfg.HTTP }), entries...)
		if err != nil {
			return "it cannot be left out"
		}
		all, err := build(shop(calls(u)), Version{})
		if err != nil {
			t.Fatal(err)
		}
		targets, err := json.Marshal(u.Chain.Targets)
		if err != nil {
			t.Fatal(err)
		}
		return string(readable(t, all)) + string(targets)
	}
	whole, seen := told(routeEntries), map[string]bool{}
	for i, text := range routeEntries {
		var tree map[string]any
		if err := json.Unmarshal([]byte(text), &tree); err != nil {
			t.Fatal(err)
		}
		withoutEach(tree, func(key string) {
			seen[key] = true
			now, err := json.Marshal(tree)
			if err != nil {
				t.Fatal(err)
			}
			entries := append([]string{}, routeEntries...)
			entries[i] = string(now)
			if told(entries) == whole {
				t.Errorf("%s of %s changes nothing", key, tree["Kind"])
			}
		})
	}
	for _, of := range []reflect.Type{reflect.TypeFor[configentry.ServiceRouter](), reflect.TypeFor[configentry.ServiceSplitter](), reflect.TypeFor[configentry.ServiceResolver]()} {
		for _, name := range namesIn(of) {
			if !seen[name] && notRouted[name] == "" {
				t.Errorf("%s of %s: the expected effect is missing", name, of)
			}
		}
	}
}

// withoutEach calls do for each value in turn, with the value removed.
func withoutEach(v any, do func(key string)) {
	switch v := v.(type) {
	case []any:
		for _, inside := range v {
			withoutEach(inside, do)
		}
	case map[string]any:
		for key, value := range v {
			withoutEach(value, do)
			delete(v, key)
			do(key)
			v[key] = value
		}
	}
}

// namesIn returns the field names of a struct and of nested structs.
func namesIn(of reflect.Type) (all []string) {
	switch of.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return namesIn(of.Elem())
	case reflect.Struct:
		for i := range of.NumField() {
			all = append(append(all, of.Field(i).Name), namesIn(of.Field(i).Type)...)
		}
	}
	return all
}
