package leave

import (
	"context"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
)

const optionalTimeout = 15 * time.Second

// optional returns the calls to a service that only the plan's checks need. The exit has to work without a permission for it, or a route
// to it. So after a timeout no further request is sent.
func (a *account) optional(name string) awsapi.Call {
	call := awsapi.CallTo(a.config, name)
	var timeout error
	return func(ctx context.Context, target string, input, output any) error {
		if timeout != nil {
			return timeout
		}
		ctx, cancel := context.WithTimeout(ctx, optionalTimeout)
		defer cancel()
		err := call(ctx, target, input, output)
		timeout = ctx.Err()
		return err
	}
}
