package xds

import (
	"testing"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

func TestFailureLogOf(t *testing.T) {
	for _, c := range []struct {
		keys []string
		want FailureLog
	}{
		{want: NoFailureLog},
		{keys: []string{envoyconfig.FailureLogKey}, want: FailureLog060},
		{keys: []string{envoyconfig.FailureLogKey, envoyconfig.LogResetsKey}, want: FailureLogWithResets},
	} {
		fields := map[string]*structpb.Value{}
		for _, key := range c.keys {
			fields[key] = structpb.NewBoolValue(true)
		}
		if got := FailureLogOf(&core.Node{Metadata: &structpb.Struct{Fields: fields}}); got != c.want {
			t.Errorf("FailureLogOf() with the keys %q = %d, want %d", c.keys, got, c.want)
		}
	}
}
