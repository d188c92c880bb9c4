package leave

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/awsapi"
)

// endpoint is a name of Service Connect or Cloud Map, as it is after the exit.
type endpoint struct {
	address             // the port is 0 in Cloud Map, where callers use that of the application
	service    *service // that receives the calls
	targetPort int      // of the application; 0 in Cloud Map, and if it is unknown
	namespace  string   // of Service Connect
	cloudMap   bool
	partial    bool // Cloud Map could not be read, so host is only the beginning of the name
}

func (e endpoint) hasHost(host string) bool {
	if e.partial {
		return strings.HasPrefix(host, e.host) && strings.Contains(host, ".")
	}
	return host == e.host
}

// cloudMap lacks the namespaces and services that could not be read.
type cloudMap struct{ awsapi.CloudMap }

func isARN(text string) bool { return strings.HasPrefix(text, "arn:") }

func stringAt(o object, key string) string {
	text, _ := o[key].(string)
	return text
}

func intAt(o object, key string) int {
	number, _ := strconv.Atoi(fmt.Sprint(o[key]))
	return number
}

// readCloudMap reads the names that some services use, and that of a further namespace.
func (a *account) readCloudMap(ctx context.Context, services []*service, namespace string) (m cloudMap) {
	call := a.optional("servicediscovery")
	tolerant := func(ctx context.Context, target string, input, output any) error {
		_ = call(ctx, target, input, output) // the plan notes each name that it lacks
		return nil
	}
	for _, s := range services {
		_ = m.Read(ctx, tolerant, &s.ecs, cmp.Or(stringAt(serviceConnectOf(s.source.TaskSet), "namespace"), namespace))
	}
	return m
}

// namespaceOf returns the name of a service's namespace in Service Connect, or else its ARN.
func (m cloudMap) namespaceOf(s *service) string {
	namespace := stringAt(s.nextServiceConnect(), "namespace")
	if found := m.Namespace(namespace); found != nil && isARN(namespace) {
		return cmp.Or(found.Name, namespace)
	}
	return namespace
}

// hostOf returns the name of a registry in DNS, or "".
func (m cloudMap) hostOf(registry awsapi.ServiceRegistry) string {
	if s := m.Service(registry.RegistryARN); s != nil && m.Namespace(s.Namespace()) != nil {
		return foldHost(s.Name + "." + m.Namespace(s.Namespace()).Name)
	}
	return ""
}

func (m cloudMap) endpointsOf(s *service) (endpoints []endpoint) {
	namespace := m.namespaceOf(s)
	for _, served := range s.connectPorts() {
		aliases := objects(served, "clientAliases")
		if len(aliases) == 0 {
			aliases = []object{{}}
		}
		for _, alias := range aliases {
			e := endpoint{service: s, namespace: namespace, targetPort: s.containerPort(served)}
			host := stringAt(alias, "dnsName")
			label := cmp.Or(stringAt(served, "discoveryName"), stringAt(served, "portName")) + "."
			e.address = address{foldHost(cmp.Or(host, label+namespace)), cmp.Or(intAt(alias, "port"), e.targetPort)}
			if host == "" && (namespace == "" || isARN(namespace)) {
				e.host = strings.ToLower(label)
				e.partial = true
			}
			endpoints = append(endpoints, e)
		}
	}
	for _, registry := range s.ecs.ServiceRegistries {
		host := m.hostOf(registry)
		endpoints = append(endpoints, endpoint{address: address{host: host}, service: s, cloudMap: true, partial: host == ""})
	}
	return endpoints
}

// visibleTo reports whether the new tasks of a caller can resolve an endpoint. A name and an ARN may be the same namespace.
func (m cloudMap) visibleTo(caller *service, e endpoint) bool {
	namespace := m.namespaceOf(caller)
	incomparable := namespace == "" || e.namespace == "" || isARN(namespace) != isARN(e.namespace)
	return e.cloudMap || caller.hasServiceConnect() && (incomparable || namespace == e.namespace)
}

// resolve returns the endpoints that receive the calls to an address.
func resolve(endpoints []endpoint, a address) []endpoint {
	found := filter(endpoints, func(e endpoint) bool { return e.hasHost(a.host) })
	if exact := filter(found, func(e endpoint) bool { return !e.partial }); len(exact) > 0 {
		found = exact
	}
	// Service Connect writes its names to /etc/hosts, which hides those of DNS at every port.
	if slices.ContainsFunc(found, func(e endpoint) bool { return !e.cloudMap && !e.partial }) {
		found = filter(found, func(e endpoint) bool { return !e.cloudMap })
	}
	return filter(found, func(e endpoint) bool { return e.cloudMap || e.port == a.port })
}
