package configdir

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

// The last step takes access away, which must not depend on S3.
func TestApply_UnsavedSteps(t *testing.T) {
	c := newCluster(t)
	c.write("api.json", redirect("blue"), "blue.hcl", allow("blue", "web"))
	c.run("apply -yes", 0)
	c.write("api.json", redirect("green"), "blue.hcl", allow("blue", "other"), "green.hcl", allow("green", "web"))
	bucket := &clitest.FailingBucket{API: c.Handler, Saved: func(r *http.Request) bool { return r.URL.Query().Has("dry-run") }}
	c.Handler = bucket

	out := c.run("apply -yes -drain 0", 1, "Step 3 of 3 (revoke) is written.")
	if strings.Count(out, clitest.UnsavedText) != 1 || len(bucket.Writes()) != 3 {
		t.Errorf("lictor apply wrote %q and printed\n%s\nwant a write for each step, and the servers' error once", bucket.Writes(), out)
	}
	c.run("apply -plan", 0)
}
