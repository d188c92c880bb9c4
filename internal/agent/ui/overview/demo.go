package overview

import (
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/demo"
)

// readFault returns the fault of the demo's service, "" outside lictor dev.
func readFault(r *frame.Request) string {
	if r.Partition() != demo.Partition {
		return ""
	}
	q := r.Once()
	q.Namespace = "default"
	pair, _, err := r.Client.KV().Get(demo.FaultKey, q)
	if err != nil || pair == nil {
		return ""
	}
	if fault := strings.ToLower(strings.TrimSpace(string(pair.Value))); slices.Contains(demo.Faults(), fault) {
		return fault
	}
	return demo.None
}

func changeFault(r *frame.Request) (string, error) {
	fault := r.PostForm.Get("fault")
	if readFault(r) == "" {
		return "", frame.Invalid("Only the demo of lictor dev has faults to switch on.")
	}
	if !slices.Contains(demo.Faults(), fault) {
		return "", frame.Invalid("The fault must be one of: " + strings.Join(demo.Faults(), ", ") + ".")
	}
	_, err := r.Client.KV().Put(&api.KVPair{Key: demo.FaultKey, Value: []byte(fault)}, &api.WriteOptions{Namespace: "default"})
	if fault == demo.Deploy {
		return r.Link("service", "name", "api", "ns", "default"), err
	}
	return r.Link(""), err
}
