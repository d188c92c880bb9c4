package xds

import (
	"testing"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

func TestHasFailureLog(t *testing.T) {
	for _, c := range []struct {
		keys []string
		want bool
	}{
		{want: false},
		{keys: []string{envoyconfig.FailureLogKey}, want: true},
		{keys: []string{envoyconfig.FailureLogKey, envoyconfig.LogResetsKey}, want: true},
	} {
		fields := map[string]*structpb.Value{}
		for _, key := range c.keys {
			fields[key] = structpb.NewBoolValue(true)
		}
		if got := HasFailureLog(&core.Node{Metadata: &structpb.Struct{Fields: fields}}); got != c.want {
			t.Errorf("HasFailureLog() with the keys %q = %t, want %t", c.keys, got, c.want)
		}
	}
}
