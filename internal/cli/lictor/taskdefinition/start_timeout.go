package taskdefinition

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/task/ecsconfig"
)

func (d *decorator) checkStartTimeout() error {
	if d.StartTimeout == nil {
		return nil
	}
	if limit := int(ecsconfig.MaxStartTimeout.Seconds()); *d.StartTimeout < 0 || *d.StartTimeout > limit {
		return fmt.Errorf("start_timeout: %d must be from 0 to %d seconds", *d.StartTimeout, limit)
	}
	return nil
}

// setStartTimeout gives start_timeout to a container that limits its start, in place of an inherited value.
func (d *decorator) setStartTimeout(c *container) {
	const name = ecsconfig.StartTimeoutVariable
	if d.StartTimeout == nil || c.Name != sidecar && c.Name != meshInit {
		return
	}
	c.Secrets = slices.DeleteFunc(c.Secrets, func(s secretVariable) bool { return s.Name == name })
	c.Environment = slices.DeleteFunc(c.Environment, func(v variable) bool { return v.Name == name })
	c.Environment = append(c.Environment, variable{name, strconv.Itoa(*d.StartTimeout)})
}
