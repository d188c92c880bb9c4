package connect

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/model/acl"
)

// Restored roots may have any index, also the same as before.
func TestRoots_RestoredSnapshot(t *testing.T) {
	for _, index := range []uint64{99, 100, 101} {
		synctest.Test(t, func(t *testing.T) {
			roots := func(id string) caapi.CARootList {
				return caapi.CARootList{ActiveRootID: id, Roots: []caapi.CARoot{{ID: id, ModifyIndex: 7}}}
			}
			r := &Roots{}
			r.set(roots("before"), 100)
			got := make(chan string, 1)
			go func() {
				list, _, err := r.List(t.Context(), acl.Caller{}, operation.Read{MinIndex: 100})
				if err != nil {
					t.Error(err)
				}
				got <- list.ActiveRootID
			}()
			synctest.Wait()
			r.set(roots("restored"), index)
			synctest.Wait()
			select {
			case id := <-got:
				if id != "restored" {
					t.Errorf("received %q at index %d", id, index)
				}
			default:
				t.Errorf("nothing received at index %d", index)
				<-got
			}
		})
	}
}

// An agent that cannot get a certificate of the active root must not block the rotation away from it.
func TestRoots_AcknowledgeWithoutRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, acks := &Roots{}, make(chan string, 10)
		r.set(caapi.CARootList{ActiveRootID: "b", Roots: []caapi.CARoot{{ID: "b"}, {ID: "a"}, {ID: "c"}}}, 7)
		auto := &AutoEncrypt{Roots: r, rootID: "a"}
		go r.Acknowledge(t.Context(), auto, func(active string, all []string) error {
			acks <- fmt.Sprint(active, all)
			return nil
		})
		for _, want := range []string{"[b a c]", "b[b a c]"} {
			select {
			case got := <-acks:
				if got != want {
					t.Errorf("acknowledged %s, want %s", got, want)
				}
			case <-time.After(time.Minute):
				t.Fatalf("acknowledged nothing, want %s", want)
			}
			auto.mu.Lock()
			auto.rootID = "b"
			auto.mu.Unlock()
		}
	})
}

func TestLeafs_SignedDuringRestore(t *testing.T) {
	inMesh(t, func(t *testing.T, s *meshServer, l *Leafs) {
		synctest.Wait() // until the roots are received
		s.before = func() {
			s.before = nil
			l.setRoots(caapi.CARootList{ActiveRootID: "restored", TrustDomain: s.root.TrustDomain}, s.index-1)
		}
		q := s.read("web", "web")
		mustLeaf(t, l, q)
		time.Sleep(leafJitter) // fake clock of the synctest bubble
		if _, _, hit, err := l.Leaf(t.Context(), q); err != nil || hit {
			t.Errorf("it is used further: hit %v, %v", hit, err)
		}
	})
}
