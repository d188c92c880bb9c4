package discoverychain

import (
	"fmt"
	"time"

	"github.com/mitchellh/hashstructure/v2"
)

// MeshGatewayConfig has the name required for the hash of a customized chain.
type MeshGatewayConfig struct{ Mode string }

// customizationHash returns the hash of the settings in the request that affect the chain, "" for none. Consul clients
// know the hash and distinguish customized chains by it.
func (c *compiler) customizationHash() string {
	var own struct {
		OverrideMeshGateway    MeshGatewayConfig
		OverrideProtocol       string
		OverrideConnectTimeout time.Duration
	}
	own.OverrideMeshGateway.Mode, own.OverrideConnectTimeout = c.MeshGateway, c.ConnectTimeout
	if c.out.Protocol != c.protocol {
		own.OverrideProtocol = c.out.Protocol
	}
	if own.OverrideMeshGateway.Mode == "" && own.OverrideProtocol == "" && own.OverrideConnectTimeout == 0 {
		return ""
	}
	sum, err := hashstructure.Hash(own, hashstructure.FormatV1, nil)
	if err != nil {
		panic("chain: " + err.Error()) // impossible for strings and numbers
	}
	return fmt.Sprintf("%016x", sum)[:8]
}
