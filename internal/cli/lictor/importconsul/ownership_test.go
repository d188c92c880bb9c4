package importconsul

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

func emptyPlan() *plan {
	return &plan{
		existing: map[ref]*object{}, wanted: map[ref]*object{}, journal: &journal{file: &stateFile{}},
		record: &record{rows: map[digest]row{}, edited: map[digest]bool{}},
	}
}

func addObject(objects map[ref]*object, k kind, id string, content fields) *object {
	o := newObject(k, location{id, tenancy.Default}, id, "")
	r := &reader{listed: map[location]bool{}, visit: func(o *object) { objects[o.ref] = o }}
	r.addACLObject(o, content)
	return o
}

func TestFindReplacements_RenamedNode(t *testing.T) {
	for hasLocalService, want := range map[bool]string{false: "1", true: ""} {
		p := emptyPlan()
		before, after := addObject(p.existing, kindNode, "a", fields{"ID": "1"}), addObject(p.wanted, kindNode, "b", fields{"ID": "1"})
		p.record.set(row{Key: before.key(), Synced: before.digest})
		if hasLocalService {
			addObject(p.existing, kindService, "a\x00own", nil).parent = &before.ref
		}
		p.findDeletions([]*object{before})
		p.findReplacements()
		if got := after.content.text("ID"); got != want {
			t.Errorf("local service %t: ID = %q, want %q", hasLocalService, got, want)
		}
	}
}

func TestFindReplacements_HeldService(t *testing.T) {
	p := emptyPlan()
	addObject(p.wanted, kindNode, "a", fields{"ID": "1"})
	service := addObject(p.existing, kindService, "a\x00db", nil)
	service.parent = &addObject(p.existing, kindNode, "a", fields{"ID": "2"}).ref
	p.hold(service, "stale")
	if p.findReplacements(); len(p.notes)+len(p.changes) > 0 {
		t.Errorf("notes = %q, changes = %v, want none", p.notes, p.changes)
	}
}

func TestDoubts_AdviceOnce(t *testing.T) {
	p := emptyPlan()
	for n := range uint64(50) {
		o := addObject(p.wanted, kindKey, fmt.Sprint(n), nil)
		p.record.set(row{Key: o.list.key(), Index: n + 1})
		p.isCurrent(o)
	}
	if got := p.doubts(nil).Error(); strings.Count(got, "-restored") != 1 || !strings.Contains(got, "and 30 more") {
		t.Errorf("doubts() = %q, want the advice once, and 20 objects", got)
	}
}

func TestFindDeletions_KeptAuthMethod(t *testing.T) {
	p := emptyPlan()
	addObject(p.existing, kindBindingRule, "own", fields{"AuthMethod": "m"})
	p.findDeletions([]*object{addObject(p.existing, kindAuthMethod, "m", nil)})
	if want := "login tokens stay valid"; !strings.Contains(fmt.Sprint(p.notes), want) {
		t.Errorf("notes = %q, want %q", p.notes, want)
	}
}

func TestAssumeSecret_HiddenFromLogin(t *testing.T) {
	const secret = "aaaaaaaa-0000-4000-8000-000000000001"
	for stored, equal := range map[string]bool{"<hidden>": true, "bbbbbbbb-0000-4000-8000-000000000001": false} {
		p := emptyPlan()
		existing := addObject(p.existing, kindToken, "a", fields{"SecretID": stored})
		wanted := addObject(p.wanted, kindToken, "a", fields{"SecretID": secret})
		p.assumeSecret(existing)
		if p.replacesToken(wanted) == equal || (existing.digest == wanted.digest) != equal {
			t.Errorf("with the stored secret %s, replacesToken() = %t, want equal tokens: %t", stored, p.replacesToken(wanted), equal)
		}
	}
}
