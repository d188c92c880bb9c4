package controller

import (
	"cmp"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// Controllers up to 0.6.0 have stored the same objects as now, but no record of them.
func TestStory_Upgrade(t *testing.T) {
	tier.In(t, "ci:upgrade", "release:seeds")
	forEachStory(t, func(s *story) {
		for range 1 + s.random.IntN(2) {
			s.addAccount()
		}
		s.step("a setup without a record", func() {
			s.applySettings()
			for _, set := range s.settings {
				s.must(start(s.Context(), s.newController(s.effective(set), runningTasks{})))
				s.deleteRecord()
			}
		})
		for range 6 {
			// Those controllers restored these within 10 s, so the upgrade takes their absence for a new setting.
			s.adminStep([]string{"from a list", "node", "creates a strict"})
		}
		s.step("the upgrade", s.restart)
		s.play(8)
	})
}

func (s *story) deleteRecord() {
	record, _, err := s.admin.ACL().PolicyReadByName("lictor-setup-record-"+cmp.Or(s.partition, "default"), nil)
	s.must(err)
	if record != nil {
		s.must(s.admin.ACL().PolicyDelete(record.ID, nil))
	}
}
