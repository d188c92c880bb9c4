package lictor

import (
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// Origin describes the ECS service from which a service was imported. lictor import ecs records it in the Meta of the
// service-defaults, so that lictor doctor -move also knows the services that have no task in the mesh.
type Origin struct {
	Cluster, Service string // names in ECS
	Names            int    // the number of its entries in the complete name table
	LoadBalanced     bool
	IngressPorts     []int // the values of ingressPortOverride, at which Service Connect's calls arrive

	Owner string // of the stored entry; lictor apply records it, not Meta
}

// OriginNamesKey is the key of Names in Meta.
const OriginNamesKey = "lictor-ecs-names"

const (
	originService      = configentry.OriginKey
	originLoadBalanced = loadbalancer.ImportedKey
	originIngressPorts = "lictor-ecs-ingress-ports"
)

// Meta returns o as the Meta of a config entry.
func (o Origin) Meta() map[string]string {
	meta := map[string]string{originService: o.Cluster + "/" + o.Service, OriginNamesKey: strconv.Itoa(o.Names)}
	if o.LoadBalanced {
		meta[originLoadBalanced] = "true"
	}
	var ports []string
	for _, port := range o.IngressPorts {
		ports = append(ports, strconv.Itoa(port))
	}
	if len(ports) > 0 {
		meta[originIngressPorts] = strings.Join(ports, ",")
	}
	return meta
}

// ParseOrigin is the inverse of Meta. ok is false if meta names no ECS service.
func ParseOrigin(meta map[string]string) (o Origin, ok bool) {
	o.Cluster, o.Service, ok = strings.Cut(meta[originService], "/")
	var err error
	if o.Names, err = strconv.Atoi(meta[OriginNamesKey]); err != nil {
		o.Names = 1 // without a number, the switch must not count as done
	}
	o.Owner, _ = servicesfile.Owner(meta[configentry.OwnerKey])
	o.LoadBalanced = meta[originLoadBalanced] == "true"
	for text := range strings.SplitSeq(meta[originIngressPorts], ",") {
		if port, err := strconv.Atoi(text); err == nil {
			o.IngressPorts = append(o.IngressPorts, port)
		}
	}
	return o, ok
}
