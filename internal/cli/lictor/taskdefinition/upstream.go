package taskdefinition

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/task/ecsconfig"
)

func (d *decorator) parseUpstreams() error {
	if slices.Equal(d.Upstreams, []string{none}) {
		return nil
	}
	for _, text := range d.Upstreams {
		u, err := ecsconfig.ParseUpstream(text)
		if err != nil {
			return fmt.Errorf("upstreams: %w", err)
		}
		d.upstreams = append(d.upstreams, u)
		last := cmp.Or(u.DestinationPartition, u.DestinationNamespace)
		if slices.Contains([]string{"consul", "local", "internal", "com", "peer", "dc", "ns", "ap"}, last) {
			d.note("interpreted the upstream %s as the service %q in the namespace %q of the partition %q", text,
				u.DestinationName, u.DestinationNamespace, cmp.Or(u.DestinationPartition, d.Partition, "default"))
		}
	}
	return nil
}
