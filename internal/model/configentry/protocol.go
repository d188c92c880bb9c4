package configentry

import (
	"cmp"
	"strings"

	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Lookup returns an entry, nil if there is none.
type Lookup func(k Kind, s tenancy.Scope, name string) (*Entry, error)

// protocolName returns the normalized name of a protocol, for comparison.
func protocolName(text string) string { return strings.ToLower(strings.TrimSpace(text)) }

// ProtocolOf returns the protocol of a service: from service-defaults, then from proxy-defaults, else tcp.
func ProtocolOf(find Lookup, s Service) (string, error) {
	e, err := find(KindServiceDefaults, s.Scope, s.Name)
	if err != nil {
		return "", err
	}
	if e != nil && e.ServiceDefaults.Protocol != "" {
		return protocolName(e.ServiceDefaults.Protocol), nil // entries of earlier releases may have spaces
	}
	all, err := find(KindProxyDefaults, s.Scope, GlobalName)
	if err != nil || all == nil {
		return "tcp", err
	}
	protocol, _ := envoyconfig.NormalizeKeys(all.ProxyDefaults.Config)["protocol"].(string)
	return cmp.Or(protocolName(protocol), "tcp"), nil
}
