package configentry

import "fmt"

// TCPRoute routes connections from listeners of API gateways to a service.
type TCPRoute struct {
	Parents  []Reference
	Services []TCPService // at most one
	Status   Status
}

// TCPService is the service of a TCP route.
type TCPService struct {
	Name      string
	TLS       *GatewayServiceTLS `json:",omitempty"`
	Limits    *UpstreamLimits    `json:",omitempty"`
	Partition string             `json:",omitempty"`
	Namespace string             `json:",omitempty"`
}

func (r *TCPRoute) normalize(*Entry) { r.Status = Status{} }

func (r *TCPRoute) check(e *Entry, wrong *problems) {
	checkServiceName(e, wrong)
	checkParents(r.Parents, wrong)
	if len(r.Services) > 1 {
		wrong.add("tcp-route currently only supports one service")
	}
	for i, s := range r.Services {
		at := fmt.Sprintf("Services[%d]", i)
		if s.Name == "" || s.Name == "*" {
			wrong.add("%s: it needs the Name of one service", at)
		}
		wrong.partition(at, s.Partition)
		s.Limits.check(at+".Limits.", wrong)
		s.TLS.checkUnsupported(at, wrong)
	}
}
