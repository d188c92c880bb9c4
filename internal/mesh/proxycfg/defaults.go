package proxycfg

import (
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Defaults returns the bootstrap settings for all proxies. Every token may read them.
func Defaults(client *api.Client, q *api.QueryOptions) (envoyconfig.Defaults, error) {
	var all []envoyconfig.Defaults
	if _, err := client.Raw().Query("/v1/config/"+string(configentry.KindProxyDefaults), &all, q); err != nil || len(all) == 0 {
		return envoyconfig.Defaults{}, err
	}
	return all[0], nil
}
