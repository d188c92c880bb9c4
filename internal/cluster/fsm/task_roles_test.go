package fsm

import (
	"testing"

	"github.com/lictor/lictor/internal/model/authmethod"
)

func TestMinVersion_TaskRoles(t *testing.T) {
	for _, key := range []string{"TaskRoles", "taskroles"} {
		m := authmethod.Method{Type: "aws-iam", TokenNameFormat: "x", Config: map[string]any{key: nil}}
		if got := minVersion(AuthMethodSet{Method: m}); got != versionTaskRoles {
			t.Errorf("minVersion() with %s = %d, want %d", key, got, versionTaskRoles)
		}
	}
}
