package importecs

// offeredSettings are the settings that the guides turn on, as Markdown in the words of one tool. The report only offers them, since
// the first deployment of a move must not change how a service is called or deployed.
type offeredSettings struct {
	Servers, Service           string // where the settings belong
	Recipient                  string // of the servers
	Rollback, LoadBalancerPort string // of a service
	TerraformDeploys           bool   // whether an apply deploys the revisions
}

func settingsFor(tool string) offeredSettings {
	switch tool {
	case cdk:
		return offeredSettings{
			Servers:          "`ControlPlane`",
			Service:          "`mesh.add`",
			Recipient:        "`alarmEmails: [\"ADDRESS\"]`",
			Rollback:         "`rollback: true`",
			LoadBalancerPort: "`loadBalancerPort: 20080`",
		}
	case cloudFormation:
		return offeredSettings{
			Servers:          "the servers' stack",
			Service:          "the service's template (docs/ecs/cloudformation.md)",
			Recipient:        "`AlarmActions=TOPIC_ARN`",
			Rollback:         "the lines of an import with `-rollback`",
			LoadBalancerPort: "the lines for `LoadBalancerPort=20080`",
		}
	}

	settings := offeredSettings{
		Servers:          "the module `control-plane`",
		Service:          "the service's block",
		Recipient:        "`alarm_emails = [\"ADDRESS\"]`",
		Rollback:         "`rollback = true`",
		LoadBalancerPort: "`load_balancer_port = 20080`",
		TerraformDeploys: tool != pipeline,
	}
	if tool == pipeline {
		settings.Service = "`services/NAME.hcl` for the pipeline"
	}
	return settings
}
