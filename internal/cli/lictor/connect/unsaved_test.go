package connect

import (
	"os"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/test/support/localserver"
)

func TestLogin_BucketFails(t *testing.T) {
	s := newSite(t)
	s.bucketFails.Store(true)
	file := s.file(admins, `server_id = "`+clusterID+`"`)
	s.run(1, clitest.UnsavedText, "setup -yes -token "+localserver.Management, file)
	s.run(0, "Nothing to change", "setup -plan -token "+localserver.Management, file)

	const warning = "Warning: your logout is not saved"
	s.connect(0, warning, "-cluster new -profile Admins")
	s.run(0, "as admin", login+"Admins")
	s.run(0, warning, login+"Admins")

	store := logins.NewStore(os.Getenv)
	secret := store.Of(clusterID).SecretID
	s.run(1, loggedOut+"\nError: "+clitest.UnsavedText, "logout")
	s.run(1, "ACL not found", self, "-token", secret)
	if store.Of(clusterID) != nil {
		t.Error("lictor logout kept the file of a deleted token")
	}
}
