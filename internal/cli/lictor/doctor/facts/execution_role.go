package facts

import "strings"

// The actions with which ECS reads a secret.
const (
	ReadSecret    = "secretsmanager:GetSecretValue"
	ReadParameter = "ssm:GetParameters"
)

// SecretUse is the request with which ECS reads a secret at the start of a task.
type SecretUse struct {
	Role             string // the ARN of the execution role
	Action, Resource string // the ARN of a secret may lack its six random characters
}

// SecretUse returns the request for a valueFrom of the task definition.
func (d *Deployment) SecretUse(valueFrom string) SecretUse {
	use := SecretUse{Role: d.Definition.ExecutionRoleARN, Action: ReadParameter, Resource: valueFrom}
	switch parts := strings.Split(valueFrom, ":"); {
	case len(parts) >= 7 && parts[2] == "secretsmanager": // a JSON key, a stage and a version may follow
		use.Action = ReadSecret
		use.Resource = strings.Join(parts[:7], ":")
	case len(parts) < 6: // a parameter in the region of the task
		task := strings.Split(d.Task.TaskARN+":::::", ":")
		use.Resource = strings.Join([]string{"arn", task[1], "ssm", task[3], task[4], "parameter/" + strings.TrimPrefix(valueFrom, "/")}, ":")
	}
	return use
}

// SecretAccess is the result of simulating a SecretUse.
type SecretAccess struct {
	Allowed     bool
	Conditional bool       // a denial depends on conditions or on an organization's policies, for which a simulation lacks the values
	HasPolicy   Read[bool] // whether the secret has a resource policy; it is read only after a denial
}
