package objects

import "regexp"

// consoleLinks are the pages of a task in the AWS console.
type consoleLinks struct{ Task, Logs string }

// A registration chooses its ARN, so the patterns allow nothing that could change the host or the path of a link.
var (
	taskARN    = regexp.MustCompile(`^arn:([a-z-]+):ecs:([a-z0-9-]+):\d+:task/(?:([\w-]+)/)?([\w-]+)$`)
	clusterARN = regexp.MustCompile(`^arn:[a-z-]+:ecs:[a-z0-9-]+:\d+:cluster/([\w-]+)$`)
)

// consoleHosts has the console of each AWS partition.
var consoleHosts = map[string]string{
	"aws": "console.aws.amazon.com", "aws-cn": "console.amazonaws.cn", "aws-us-gov": "console.amazonaws-us-gov.com",
}

// Console returns the links of the instance's ECS task, nil if they are unknown.
func (i *instance) Console() *consoleLinks {
	parts := taskARN.FindStringSubmatch(i.Service.Meta["task-arn"])
	if parts == nil {
		return nil
	}
	host, region, cluster, id := consoleHosts[parts[1]], parts[2], parts[3], parts[4]
	if node := clusterARN.FindStringSubmatch(i.Node.Node); cluster == "" && node != nil { // ARNs of the old format have no cluster
		cluster = node[1]
	}
	if host == "" || cluster == "" {
		return nil
	}
	task := "https://" + host + "/ecs/v2/clusters/" + cluster + "/tasks/" + id
	return &consoleLinks{Task: task + "/configuration?region=" + region, Logs: task + "/logs?region=" + region}
}
