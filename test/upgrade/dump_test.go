//go:build ci || release

package upgrade

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// volatileFields change without a write, or with a restart.
var volatileFields = strings.Fields(`Address Coord CreateIndex Datacenters Definition Hash LastContact Messages ModifyIndex NumNodes
	Output PrimaryKeys RaftIndex SegmentIP StreamStatus TaggedAddresses consul-version`)

var entryKinds = strings.Fields(`api-gateway exported-services file-system-certificate http-route ingress-gateway inline-certificate
	jwt-provider mesh proxy-defaults sameness-group service-alarm service-defaults service-intentions service-resolver service-router
	service-splitter tcp-route terminating-gateway`)

// aclLists are the routes that list ACL resources, with the route and the key of one resource.
var aclLists = []struct{ list, read, key string }{
	{"policies", "policy", "ID"}, {"roles", "role", "ID"}, {"binding-rules", "binding-rule", "ID"},
	{"tokens", "token", "AccessorID"}, {"auth-methods", "auth-method", "Name"},
}

// dump returns everything that a server stores, as responses by path.
func (c client) dump(t *testing.T) map[string]any {
	responses := map[string]any{}
	add := func(path string, keep ...string) any {
		response, err := c.response(path)
		if status, ok := errors.AsType[*statusError](err); ok && status.status < http.StatusInternalServerError {
			return nil // the peer has neither the namespace nor the partition
		}
		must(t, err)
		drop := slices.DeleteFunc(slices.Clone(volatileFields), func(field string) bool { return slices.Contains(keep, field) })
		responses[path] = without(response, drop...)
		return response
	}
	addServices := func(query string, keep ...string) {
		services, _ := add("catalog/services?" + query).(map[string]any)
		for name := range services {
			if name != "consul" {
				add("health/service/"+name+"?"+query, keep...)
				add("health/connect/"+name+"?"+query, keep...)
				add("internal/service-virtual-ip/"+name+"?"+query, "Address")
			}
		}
	}
	for _, scope := range []string{"ns=default", "ns=team", "partition=part1"} {
		add("kv/?recurse&"+scope, "CreateIndex", "ModifyIndex")
		add("session/list?" + scope)
		add("connect/intentions/mode?" + scope)
		add("connect/silences?" + scope)
		addServices(scope)
		for _, kind := range entryKinds {
			add("config/" + kind + "?" + scope)
		}
		for _, routes := range aclLists {
			for _, id := range column(add("acl/"+routes.list+"?"+scope), routes.key) {
				add("acl/" + routes.read + "/" + id + "?" + scope)
			}
		}
	}
	for _, peer := range column(add("peerings"), "Name") {
		addServices("peer="+peer+"&ns=default", "Address")
		addServices("peer="+peer+"&ns=team", "Address")
	}
	for _, path := range strings.Fields(`catalog/nodes connect/ca/configuration connect/ca/roots connect/intentions exported-services
		imported-services namespaces operator/autopilot/configuration operator/keyring partitions query`) {
		add(path)
	}
	return responses
}

func (c client) mustGet(t *testing.T, path string) (response any) {
	t.Helper()
	must(t, c.get(path, &response))
	return response
}

// column returns one field of each object in a JSON list.
func column(list any, field string) (values []string) {
	objects, _ := list.([]any)
	for _, object := range objects {
		values = append(values, object.(map[string]any)[field].(string))
	}
	return values
}

// without removes fields from a JSON value, at any depth, and returns the value.
func without(value any, fields ...string) any {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(field string, _ any) bool { return slices.Contains(fields, field) })
		for _, child := range value {
			without(child, fields...)
		}
	case []any:
		for _, child := range value {
			without(child, fields...)
		}
	}
	return value
}
