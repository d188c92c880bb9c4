// Package objects has the pages for objects of the Consul API, such as services, keys and tokens: lists, and forms to
// edit them.
package objects

import (
	"embed"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

//go:embed *.html
var templates embed.FS

// Pages of this package.
var Pages = frame.Set{Templates: templates, Pages: pages()}

func pages() []frame.Page {
	all := []frame.Page{
		{Path: "services", Title: "Services", Group: "Mesh", Show: showServices, Shared: true},
		{Path: "service", Title: "Service", Show: showService, Shared: true},
	}
	all = append(all, intentions.pages()...)
	all = append(all,
		frame.Page{Path: "nodes", Title: "Nodes", Group: "Mesh", Show: showNodes, Shared: true},
		frame.Page{Path: "node", Title: "Node", Show: showNode, Shared: true},
		frame.Page{Path: "peerings", Title: "Peers", Group: "Mesh", Show: showPeerings},
		frame.Page{Path: "peering", Title: "Peer", Show: showPeering},
		frame.Page{Path: "keys", Title: "Keys", Group: "Mesh", Show: showKeys},
		frame.Page{Path: "key", Title: "Key", Show: showKey, Do: changeKey},
		frame.Page{Path: "places", Title: "Partition and namespace", Show: showScopes},
	)
	for _, k := range []*kind{&tokens, &policies, &roles, &authMethods, &bindingRules, &namespaces, &partitions} {
		all = append(all, k.pages()...)
	}
	return all
}
