package check

import (
	"context"
	"fmt"
	"strings"
)

// serviceManager is the program that reports the state of system services.
const serviceManager = "systemctl"

// osServiceProbe is passing if a system service is active, critical if inactive or failed, else warning.
type osServiceProbe struct{ name string }

func (p *osServiceProbe) probe(ctx context.Context) Status {
	_, output, err := run(ctx, DefaultOutputMax, []string{serviceManager, "is-active", "--", p.name})
	if err != nil {
		return failure(err)
	}
	state := strings.TrimSpace(output)
	output = fmt.Sprintf("service %q: %s", p.name, state)
	switch state {
	case "active":
		return Status{Passing, output}
	case "activating", "reloading", "refreshing", "maintenance", "unknown":
		return Status{Warning, output}
	}
	return Status{Critical, output}
}
