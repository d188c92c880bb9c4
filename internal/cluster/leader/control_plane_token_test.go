package leader

import (
	"testing"
	"testing/synctest"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestControlPlaneToken_Replaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.InitialManagement, s.ControlPlane = "first", true
		s.run()
		defer s.stop()
		read := func() acl.Token {
			synctest.Wait()
			token, err := s.state.Read().Token(nil, tenancy.Default, ControlPlaneAccessor)
			if err != nil || token == nil || len(token.Policies) != 1 {
				t.Fatalf("Token() = %v, %v, want one with a policy", token, err)
			}
			return *token
		}
		expect := func(after string, cmd fsm.Command, want bool) {
			before := read()
			if _, err := s.raft.Propose(t.Context(), cmd); err != nil {
				t.Fatal(err)
			}
			if got := !read().SecretID.Equal(before.SecretID); got != want {
				t.Errorf("replaced after %s = %t, want %t", after, got, want)
			}
		}
		expect("its deletion", fsm.TokenDelete{Scope: tenancy.Default, AccessorID: ControlPlaneAccessor}, true)
		weak := read()
		weak.Policies = nil
		weak.SetHash()
		expect("the loss of its policy", fsm.TokenSet{Token: weak}, true)
		next := managementToken()
		next.Scope, next.SecretID, next.Description = tenancy.Default, "second", "of an admin"
		expect("another token", fsm.TokenSet{Token: next}, false)
		next.Description = acl.ManagementDescription
		expect("a rotation", fsm.TokenSet{Token: next}, true)
	})
}
