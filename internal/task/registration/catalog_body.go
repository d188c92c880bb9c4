package registration

import "github.com/hashicorp/consul/api"

// The API client's types encode every empty field, which is two thirds of the keys of a check. Up to two servers would
// parse each key, and write it to their audit logs. The types here have only the fields that a task sets.

// checkBody is an api.HealthCheck without a definition.
type checkBody struct {
	Node, CheckID                     string
	Name, Type, Status, Output, Notes string `json:",omitempty"`
	ServiceID, ServiceName            string `json:",omitempty"`
	Namespace, Partition              string `json:",omitempty"`
}

func newCheckBody(c *api.HealthCheck) checkBody {
	return checkBody{
		Node: c.Node, CheckID: c.CheckID, Name: c.Name, Type: c.Type, Status: c.Status, Output: c.Output, Notes: c.Notes,
		ServiceID: c.ServiceID, ServiceName: c.ServiceName, Namespace: c.Namespace, Partition: c.Partition,
	}
}

// checksUpdate is an api.CatalogRegistration of checks alone.
type checksUpdate struct {
	Node           string
	Partition      string `json:",omitempty"`
	SkipNodeUpdate bool
	Checks         []checkBody
}

// txnOp is an api.TxnOp on a service or on a check.
type txnOp struct {
	Service *api.ServiceTxnOp `json:",omitempty"`
	Check   *checkOp          `json:",omitempty"`
}

type checkOp struct {
	Verb  api.CheckOp
	Check checkBody
}
