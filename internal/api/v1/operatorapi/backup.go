package operatorapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// backupRead handles GET /v1/operator/backup.
func (a *API) backupRead(r *httpserver.Request) (any, error) {
	if err := r.Caller.Require(tenancy.Default, acl.OperatorRead, ""); err != nil {
		return nil, err
	}
	if a.Backup == nil {
		return recovery.Backup{}, nil
	}
	return a.Backup(), nil
}
