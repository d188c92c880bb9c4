package overview

import (
	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// hasServicesFile reports whether a services.yaml has written the name table of a partition. An error only costs the advice.
func hasServicesFile(r *frame.Request, partition string) bool {
	var table struct{ Meta map[string]string }
	q := r.Once()
	q.Partition = partition
	_, err := r.Client.Raw().Query("/v1/config/proxy-defaults/global", &table, q)
	_, marked := servicesfile.Owner(table.Meta[configentry.OwnerKey])
	return err == nil && marked
}
