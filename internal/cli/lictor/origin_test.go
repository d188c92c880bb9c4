package lictor

import (
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
)

// Advice passes the owner to lictor apply -owner, which has to be that in the file.
func TestParseOrigin_MarkedOwner(t *testing.T) {
	meta := Origin{Cluster: "prod", Service: "web"}.Meta()
	meta[configentry.OwnerKey] = "shop+services.yaml"
	if got, _ := ParseOrigin(meta); got.Owner != "shop" {
		t.Errorf("ParseOrigin(%v).Owner = %q, want shop", meta, got.Owner)
	}
}
