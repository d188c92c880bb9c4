package frame

import (
	"context"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/reason"
)

// Missing explains why a part of a page has no data, "" for no error.
func Missing(err error) string {
	if err == nil {
		return ""
	}
	_, text := parseError(err)
	if p, named := deniedPermission(err); named {
		return "Your token lacks " + p.String() + "."
	}
	return "Not available: " + text
}

// retryInterval is the time until a part of a page without data is read again.
const retryInterval = 5 * time.Second

// FollowPart returns a read for FollowAny for a part of a page that may be missing: after an error it waits, so that the
// other parts update the page.
func FollowPart(read func(*api.QueryOptions) error) func(*api.QueryOptions) error {
	return func(q *api.QueryOptions) error {
		err := read(q)
		if err == nil || reason.TokenUnknown(err) {
			return err
		}
		ctx, cancel := context.WithTimeout(q.Context(), retryInterval)
		defer cancel()
		<-ctx.Done()
		return nil
	}
}

// FollowErrors makes the browser update the page even if no read with Follow had a result.
func (r *Request) FollowErrors() { r.updateIndex(1) }
