package objects

import (
	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/reason"
)

// scopePage is the data of places.html, where the user selects a partition and a namespace.
type scopePage struct {
	Partition              string
	Partitions, Namespaces []string
	Problem                string // error if the lists are incomplete
}

func showScopes(r *frame.Request) (any, error) {
	p := scopePage{Partition: r.Partition()}
	some, _, err := r.Client.Partitions().List(r.Context(), nil)
	if reason.TokenUnknown(err) {
		return nil, err
	} else if err != nil {
		p.Problem = frame.ErrorText(err)
	}
	for _, one := range some {
		p.Partitions = append(p.Partitions, one.Name)
	}
	names, _, err := r.Client.Namespaces().List(r.Follow())
	if err != nil {
		p.Problem = frame.ErrorText(err)
	}
	for _, one := range names {
		p.Namespaces = append(p.Namespaces, one.Name)
	}
	return p, nil
}
