package setup

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/task/aclsetup"
)

// otherServerIDs describes the controllers and people that sign another ID than the file's, one line each.
func (f *SetupFile) otherServerIDs(ctx context.Context, client *api.Client) (lines []string, err error) {
	if f.ServerID == "" {
		return nil, nil
	}
	stored, err := aclsetup.StoredIDs(ctx, client, f.Partition)
	for _, s := range stored {
		inFile, stays := f.Controllers != nil, slices.ContainsFunc(valueOf(f.Controllers), func(c aclsetup.Controller) bool {
			return aclsetup.ControllerMethod(c.ClusterARN) == s.Method
		})
		if s.Method == aclsetup.PeopleMethod {
			inFile, stays = f.hasPeople(), !f.people().IsEmpty()
		}
		switch {
		case s.ID == f.ServerID:
		case !inFile:
			lines = append(lines, fmt.Sprintf("%s: not in this file, and must still sign %q", s.Who, s.ID))
		case stays:
			lines = append(lines, fmt.Sprintf("%s: denied at the next login with %q; set the new ID there", s.Who, s.ID))
		}
	}
	return lines, err
}
