package connect

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/localserver"
)

func TestRevoke_UndoEndsItsAdvice(t *testing.T) {
	const asManagement = " -yes -token " + localserver.Management
	s := newSite(t)
	s.run(0, "", "setup"+asManagement, s.file(admins, operators, `server_id = "`+clusterID+`"`))
	s.token("Admins")
	s.run(0, "Revoked.", "revoke -person alice"+asManagement)
	s.run(1, "alice was revoked at", login+"Admins -print-token")
	deniedLogins := func() []finding.Finding {
		var concerns []attentionapi.Concern
		_, err := s.client.Raw().Query("/v1/operator/attention", &concerns, nil)
		s.must(err)
		for _, c := range concerns {
			if c.Kind == finding.LoginDenied.Definition().Group {
				return c.Items
			}
		}
		return nil
	}

	found := deniedLogins()
	if len(found) != 1 {
		t.Fatalf("denied logins = %v, want one", found)
	}
	_, undo, _ := strings.Cut(found[0].Remedy, "run lictor ")
	s.run(0, "can log in again", undo+asManagement)
	if left := deniedLogins(); len(left) > 0 {
		t.Errorf("denied logins after %s = %v, want none", undo, left)
	}
	s.run(0, "the revocation was undone", "acl auth-method explain -token "+localserver.Management+" -login-id "+found[0].Name)
}
