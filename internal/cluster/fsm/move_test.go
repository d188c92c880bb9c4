package fsm

import (
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
)

func TestMinVersion_Move(t *testing.T) {
	for _, e := range []configentry.Entry{
		{Kind: configentry.KindProxyDefaults, ProxyDefaults: &configentry.ProxyDefaults{Names: []configentry.Name{{}, {Fallback: true}}}},
		{Kind: configentry.KindServiceDefaults, ServiceDefaults: &configentry.ServiceDefaults{LocalSource: configentry.SourceInstance}},
	} {
		if got := minVersion(ConfigEntrySet{Entry: e}); got != versionMove {
			t.Errorf("minVersion(%s) = %d, want %d", e.Kind, got, versionMove)
		}
	}
}
