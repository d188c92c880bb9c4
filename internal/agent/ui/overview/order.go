package overview

import "strings"

// callOrder is the order in which calls reach instances, from /v1/connect/explain.
type callOrder struct {
	Calls string // which ones
	Steps []callStep
}

type callStep struct {
	Service, Subset, Why string
	Instances            []struct {
		Address string
		Port    int
		Healthy bool
	}
	Serves bool
}

// Name returns the service with its subset.
func (s *callStep) Name() string {
	return strings.TrimSuffix(s.Service+" subset "+s.Subset, " subset ")
}
