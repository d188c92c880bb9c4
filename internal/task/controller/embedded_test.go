package controller

import "testing"

func TestEmbedded_InvalidCluster(t *testing.T) {
	for _, cluster := range []string{"", "prod", "arn:aws:ecs:us-east-1:123456789012:task/prod/1"} {
		if err := (Embedded{ClusterARN: cluster}).Run(t.Context()); err == nil {
			t.Errorf("Run() with the cluster %q = nil, want an error", cluster)
		}
	}
}
