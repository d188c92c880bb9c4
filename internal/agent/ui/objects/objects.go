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
		{Path: "service", Title: "Service", Parent: "services", Show: showService, Shared: true},
		{Path: "instance", Title: "Instance", Parent: "services", Show: showInstance, Shared: true},
		{Path: "silence", Title: "Silence", Parent: "services", Show: showSilence, Do: changeSilence},
		{Path: "search", Title: "Search", Show: showSearch},
		{Path: "service-names", Title: "Names of services", Show: showServiceNames},
	}
	all = append(all, intentions.pages()...)
	all = append(all,
		frame.Page{Path: "nodes", Title: "Nodes", Group: "Cluster", Show: showNodes, Shared: true},
		frame.Page{Path: "node", Title: "Node", Parent: "nodes", Show: showNode, Shared: true},
		frame.Page{Path: "peerings", Title: "Peers", Group: "Cluster", Show: showPeerings},
		frame.Page{Path: "peering", Title: "Peer", Parent: "peerings", Show: showPeering},
		frame.Page{Path: "keys", Title: "Keys", Group: "Cluster", Show: showKeys},
		frame.Page{Path: "key", Title: "Key", Parent: "keys", Show: showKey, Do: changeKey},
		frame.Page{Path: "places", Title: "Partition and namespace", Show: showScopes, AnyScope: true},
	)
	for _, k := range formKinds() {
		all = append(all, k.pages()...)
	}
	return all
}

// formKinds returns the kinds of the menu's sections for access and tenancy.
func formKinds() []*kind {
	return []*kind{&tokens, &policies, &roles, &authMethods, &bindingRules, &namespaces, &partitions}
}
