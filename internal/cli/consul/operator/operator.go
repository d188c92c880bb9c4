package operator

import "github.com/lictor/lictor/internal/lib/command"

// operator has the consul operator commands.
func operator() *command.Command {
	return &command.Command{
		Name: "operator", Short: "Look after the servers of the cluster",
		Sub: []*command.Command{operatorAudit(), operatorAutopilot(), operatorRaft(), operatorUsage()},
		Absent: map[string]string{
			"area":        "there is one datacenter, and no network between several",
			"utilization": "nothing needs a license. `consul operator usage instances` counts services and their instances",
		},
	}
}
