package canary

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/model/deployment"
)

const (
	testCluster = "arn:aws:ecs:eu-west-1:111122223333:cluster/prod"
	taskPrefix  = "arn:aws:ecs:eu-west-1:111122223333:task/prod/"
	blue, green = "ecs-svc/1", "ecs-svc/2"
)

// newDeployment returns a deployment from blue to green. The target's weight is in percent.
func newDeployment(strategy deployment.Strategy, desired int, weight float64) *deployment.Deployment {
	return &deployment.Deployment{Cluster: testCluster, Observation: deployment.Observation{
		ECSService: "api", ID: "d-1", Strategy: strategy, Status: deployment.InProgress, Desired: desired, Target: green,
		Revisions: []deployment.Revision{
			{ID: blue, TaskDefinition: "api:7", Weight: 100 - weight}, {ID: green, TaskDefinition: "api:8", Weight: weight},
		},
	}}
}

// addTasks lists tasks in a revision, and returns their healthy instances.
func addTasks(d *deployment.Deployment, revision string, count int, rollback bool) (instances []Instance) {
	r := d.Revision(revision)
	for range count {
		id := fmt.Sprintf("%s-%04d", revision[len("ecs-svc/"):], len(r.Tasks))
		r.Tasks = append(r.Tasks, id)
		meta := map[string]string{"task-id": id, "task-arn": taskPrefix + id, deployment.MetaRollback: fmt.Sprint(rollback)}
		instances = append(instances, Instance{Meta: meta, Weight: 1})
	}
	return instances
}

// sharesOf returns the part of the calls that a proxy sends to each of the selected instances.
func sharesOf(d *deployment.Deployment, all, selected []Instance) []float64 {
	weights := Weights([]*deployment.Deployment{d}, all, selected)
	shares := make([]float64, len(selected))
	for n, i := range selected {
		if shares[n] = float64(i.Weight); weights != nil {
			shares[n] = float64(weights[n].Weight)
		}
	}
	total := sum(shares)
	for n := range shares {
		shares[n] /= max(total, 1)
	}
	return slices.Clip(shares)
}

func sum(numbers []float64) (total float64) {
	for _, n := range numbers {
		total += n
	}
	return total
}
