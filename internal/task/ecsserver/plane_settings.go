package ecsserver

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// validateLogins rejects what a leader could never apply. A server that does not start makes ECS roll the deployment back.
func validateLogins(clusters []ControlledCluster, a Access) error {
	for i, c := range clusters {
		_, err := ecsstatus.ParseCluster(c.ARN)
		if err = cmp.Or(err, tenancy.ValidatePartition(cmp.Or(c.Partition, tenancy.DefaultName))); err != nil {
			return fmt.Errorf("controller_clusters[%d]: %w", i, err)
		}
	}
	return cmp.Or(a.people("").Validate(), a.controllers("").Validate(), aclsetup.Logins{PublishedConsulECS: a.PublishedConsulECS}.Validate())
}

// failedSettings is the set of the leader's jobs whose last attempt to apply settings has failed.
type failedSettings struct{ jobs sync.Map }

func (f *failedSettings) record(job any, err error) {
	if err == nil {
		f.jobs.Delete(job)
	} else {
		f.jobs.Store(job, nil)
	}
}

func (f *failedSettings) count() (n int) {
	for range f.jobs.Range {
		n++
	}
	return n
}
