package catalogapi

import (
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Rows of a peer as in responses, for filters: with the name of the peer, and with the importing partition.
type (
	importedNode struct {
		catalog.Node
		PeerName string
	}
	importedService struct {
		catalog.Service
		PeerName string
	}
	importedCheck struct {
		catalog.Check
		PeerName string
	}
	importedHealth struct {
		Node    *importedNode
		Service *importedService
		Checks  []*importedCheck
	}
)

// importedRow returns a row of a peer as in responses. Rows without a scope are returned unchanged.
func importedRow(row any) any {
	switch row := row.(type) {
	case *catalog.Node:
		return newImportedNode(row)
	case *catalog.Service:
		return newImportedService(row)
	case *catalog.Check:
		return newImportedCheck(row)
	case *catalog.ServiceHealth:
		h := &importedHealth{Node: newImportedNode(row.Node), Service: newImportedService(row.Service)}
		for _, c := range row.Checks {
			h.Checks = append(h.Checks, newImportedCheck(c))
		}
		return h
	}
	return row
}

// importedExample returns the type of importedRow's result for an example of a filter.
func importedExample(example any) any {
	switch example.(type) {
	case catalog.Node:
		return importedNode{}
	case catalog.Service:
		return importedService{}
	case catalog.Check:
		return importedCheck{}
	case catalog.ServiceHealth:
		return importedHealth{}
	}
	return example
}

func newImportedNode(n *catalog.Node) *importedNode {
	out := &importedNode{*n, n.Peer()}
	out.Scope = n.Importing()
	return out
}

func newImportedService(s *catalog.Service) *importedService {
	out := &importedService{*s, s.Peer()}
	out.Scope = s.Importing()
	return out
}

func newImportedCheck(c *catalog.Check) *importedCheck {
	out := &importedCheck{*c, c.Peer()}
	out.Scope = c.Importing()
	return out
}

// fromPeer returns s, or what a peer exports to it.
func fromPeer(s tenancy.Scope, peer string) tenancy.Scope {
	if peer == "" {
		return s
	}
	return s.Imported(peer)
}
