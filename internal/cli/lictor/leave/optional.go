package leave

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/lictor/lictor/internal/lib/awsapi"
)

const optionalTimeout = 15 * time.Second

// optionalAPI is an API of AWS that only the plan's checks need. The exit has to work without a permission for it, or a route to it.
type optionalAPI struct {
	config       aws.Config
	name, prefix string // of the service, and of its actions
	unreachable  bool   // a call has timed out, so no further one is sent
}

func (a *account) optionalAPI(name, prefix string) *optionalAPI {
	return &optionalAPI{config: a.config, name: name, prefix: prefix}
}

// call reports whether the request has succeeded.
func (api *optionalAPI) call(ctx context.Context, action string, input, output any) bool {
	if api.unreachable {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, optionalTimeout)
	defer cancel()
	service, err := awsapi.New(ctx, api.config, api.name, "")
	if err == nil {
		err = service.JSON(ctx, api.prefix+action, input, output)
	}
	api.unreachable = ctx.Err() != nil
	return err == nil
}

// list returns the objects at some keys of all pages of a response.
func (api *optionalAPI) list(ctx context.Context, action string, input object, keys ...string) (all []object, complete bool) {
	for {
		var page object
		if !api.call(ctx, action, input, &page) {
			return all, false
		}
		for _, key := range keys {
			all = append(all, objects(page, key)...)
		}
		next := stringAt(page, "NextToken")
		if next == "" || next == input["NextToken"] {
			return all, next == ""
		}
		input["NextToken"] = next
	}
}
